"""Shows that references.py finds each kind of broken reference, and accepts its intact twin."""

import unittest

from references import WORDS_MAX, Repository

MANUAL = {"docs/tls.md": "# TLS\n## Rotate a `CA`\n## TLS\n```sh\n# comment\n```\n", "store/run": ""}

# The file, its text with a gap, and what makes the reference intact and broken.
CASES = [
    ("README.md", "[a](%s)", "docs/tls.md", "tls.md"),
    ("README.md", "[a](<%s>)", "store", "shop"),
    ("README.md", "[a]: %s", "https://example.com/x.md", "x.md"),
    ("README.md", '<img alt="a" src="%s">', "store/run", "a.png"),
    ("docs/a.md", "[`a`](tls.md#%s)", "rotate-a-ca", "rotate"),
    ("docs/a.md", "[a](tls.md#%s)", "tls-1", "tls-2"),
    ("docs/a.md", "[a](tls.md#%s)", "tls", "comment"),
    ("docs/a.md", "# Own\n[a](#%s)", "own", "tls"),
    ("docs/a.md", "%s", "`[a](b)`", "[a](b)"),
    ("docs/a.md", "`sh store/%s --flag`", "run", "walk"),
    ("docs/a.md", "`store/%s`", "{run,r*}", "{run,w*}"),
    ("docs/a.md", "`store/%s`", "NAME", "name"),
    ("a.rs", 'include_str!("../docs/%s.md")', "tls", "ssl"),
    ("a.rs", "// %sdocs/ssl.md", "https://example.com/", ""),
    ("a.yaml", "# See docs/tls.md#%s.", "tls", "ssl"),
    ("a.yaml", "url: file:///usr/share/doc/detcd/tls.md#%s", "tls", "ssl"),
    ("a.rs", '"See \\"%s\\" in the manual."', "TLS", "SSL"),
    ("a.rs", '"See \\"Rotate \\\n    a %s\\" in \\\n    the manual."', "CA", "key"),
    ("a.rs", '/// See "%s" in\n/// the manual.', "TLS", "SSL"),
]


def problems(path: str, text: str) -> list[str]:
    return list(Repository({**MANUAL, path: text}).problems())


class References(unittest.TestCase):
    def test_only_the_broken_twin_fails(self) -> None:
        for path, text, intact, broken in CASES:
            with self.subTest(text=text, broken=broken):
                self.assertEqual(problems(path, text % intact), [])
                self.assertEqual(len(problems(path, text % broken)), 1)

    def test_a_problem_names_its_line(self) -> None:
        self.assertEqual(problems("a.md", "```\ncode\n```\n[a](b)"), ["a.md:4: the link to b is broken"])

    def test_only_docs_and_reports_count_as_words(self) -> None:
        self.assertEqual(problems("README.md", "word " * WORDS_MAX), [])
        self.assertEqual(len(problems("reports/a.md", "word " * WORDS_MAX)), 1)


if __name__ == "__main__":
    unittest.main()
