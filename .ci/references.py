#!/usr/bin/env python3
"""Checks the references to and from the manual in all tracked files, and the manual's length.

Usage: .ci/references.py
"""

import fnmatch
import posixpath
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from urllib.parse import unquote

WORDS_MAX = 50_000
# The changelog names paths of earlier releases.
PAGE_WITH_OLD_PATHS = "CHANGELOG.md"
# The tests of this script contain broken references.
OWN_TESTS = ".ci/references_test.py"

FENCED_CODE = re.compile(r"^[ \t]*(```+|~~~+).*?^[ \t]*\1", re.MULTILINE | re.DOTALL)
INLINE_CODE = re.compile(r"(`+)(.+?)\1")
HEADING = re.compile(r"^#{1,6} +(.+?) *$", re.MULTILINE)
LINKS = [
    re.compile(r"\]\(<([^>]+)>"),
    re.compile(r"\]\(([^<)\s]+)"),
    re.compile(r"^\[[^\]]+\]: +(\S+)", re.MULTILINE),
    re.compile(r'<(?:a|img)\b[^>]*\b(?:href|src)="([^"]+)"'),
]
WEB_URL = re.compile(r"https?://\S+")
PAGE = re.compile(r"(?<![\w$-])((?:docs|reports)/[\w/-]+\.md(?:#[\w-]+)?)")
# The Debian package installs the content of `docs`, and a few pages from the root, in this folder.
INSTALLED_PAGE = re.compile(r"/usr/share/doc/detcd/([\w/-]+\.md(?:#[\w-]+)?)")
# Words may be separated by the continuation of a string or of a comment.
GAP = r"(?:\s|\\\n|//[/!]?|#)+"
CITED_HEADING = re.compile(rf'"((?:[^"\\\n]|\\\n)+)\\?"{GAP}in{GAP}(?:the|detcd\'s){GAP}manual')

# The offset of a broken reference in its file, and what is wrong.
Problem = tuple[int, str]


def blank(pattern: re.Pattern[str], text: str) -> str:
    """Replaces the matches with spaces, so that offsets and lines stay."""
    return pattern.sub(lambda match: re.sub(r"[^\n]", " ", match[0]), text)


def headings(page: str) -> list[str]:
    """Returns the headings as a reader sees them."""
    found = HEADING.findall(blank(FENCED_CODE, page))
    return [re.sub(r"\[(.*?)\]\(.*?\)", r"\1", heading).replace("`", "") for heading in found]


def anchors(page: str) -> set[str]:
    """Returns the anchors that GitHub gives to the headings. It numbers repeated ones."""
    counts = Counter(re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings(page))
    return {f"{name}-{number}" if number else name for name, count in counts.items() for number in range(count)}


def expand_braces(pattern: str) -> list[str]:
    braces = re.search(r"\{([^{}]*)\}", pattern)
    if not braces:
        return [pattern]
    before, after = pattern[: braces.start()], pattern[braces.end() :]
    return [path for choice in braces[1].split(",") for path in expand_braces(before + choice + after)]


class Repository:
    def __init__(self, files: Mapping[str, str]) -> None:
        """Takes the text of each file by its path from the root."""
        self.files = files
        self.folders = {str(folder) for path in files for folder in Path(path).parents}
        self.paths = self.folders | set(files)
        pages = {path: text for path, text in files.items() if path.endswith(".md")}
        self.anchors = {path: anchors(text) for path, text in pages.items()}
        self.headings = {name for path, text in pages.items() if path.startswith("docs/") for name in headings(text)}
        self.words = sum(len(text.split()) for path, text in pages.items() if path.startswith(("docs/", "reports/")))

    def resolves(self, target: str) -> bool:
        path, _, anchor = target.partition("#")
        path = posixpath.normpath(path)
        return path in self.paths and (not anchor or path not in self.anchors or anchor in self.anchors[path])

    def broken_links(self, path: str, page: str) -> Iterator[Problem]:
        prose = blank(INLINE_CODE, blank(FENCED_CODE, page))
        for link in (link for pattern in LINKS for link in pattern.finditer(prose)):
            target = unquote(link[1])
            if re.match(r"[a-z]+:", target):
                continue
            from_root = path + target if target.startswith("#") else posixpath.join(posixpath.dirname(path), target)
            if not self.resolves(from_root):
                yield link.start(), f"the link to {target} is broken"

    def missing_paths(self, path: str, page: str) -> Iterator[Problem]:
        """Checks each word in backticks that begins with a folder of the root."""
        for code in INLINE_CODE.finditer(blank(FENCED_CODE, page)):
            for word in re.findall(r"(?<!\S)[\w.-]+/[\w.*{},/-]*", code[2]):
                parts = word.split("/")
                is_generated_or_placeholder = "target" in parts or re.search(r"\b(?!README)[A-Z]{2,}\b", word)
                if parts[0] == "." or parts[0] not in self.folders or is_generated_or_placeholder:
                    continue
                for pattern in expand_braces(word.rstrip("/")):
                    nearby = posixpath.join(posixpath.dirname(path), pattern)
                    if not any(fnmatch.filter(self.paths, place) for place in (pattern, nearby)):
                        yield code.start(), f"{pattern} does not exist"

    def broken_mentions(self, source: str) -> Iterator[Problem]:
        source = blank(WEB_URL, source)
        for page in PAGE.finditer(source):
            if not self.resolves(page[1]):
                yield page.start(), f"{page[1]} does not exist"
        for page in INSTALLED_PAGE.finditer(source):
            if not self.resolves(f"docs/{page[1]}") and not self.resolves(page[1]):
                yield page.start(), f"{page[0]} does not exist"
        for citation in CITED_HEADING.finditer(source):
            heading = re.sub(r"\\\n\s*", "", citation[1])
            if heading not in self.headings:
                yield citation.start(), f'the manual has no heading "{heading}"'

    def problems_in(self, path: str, text: str) -> Iterator[Problem]:
        if path.endswith(".md"):
            yield from self.broken_links(path, text)
            if path != PAGE_WITH_OLD_PATHS:
                yield from self.missing_paths(path, text)
        elif path != OWN_TESTS:
            yield from self.broken_mentions(text)

    def problems(self) -> Iterator[str]:
        for path, text in self.files.items():
            for offset, problem in sorted(self.problems_in(path, text)):
                line = text.count("\n", 0, offset) + 1
                yield f"{path}:{line}: {problem}"
        if self.words > WORDS_MAX:
            yield f"docs and reports have {self.words} words, but may have only {WORDS_MAX}"


def tracked_files(root: Path) -> dict[str, str]:
    """Returns the text of each tracked file. A binary file has none."""
    files = {}
    for name in subprocess.check_output(["git", "ls-files", "-z"], cwd=root, text=True).split("\0"):
        if (root / name).is_file():
            content = (root / name).read_bytes()
            files[name] = "" if b"\0" in content else content.decode(errors="replace")
    return files


if __name__ == "__main__":
    found = list(Repository(tracked_files(Path(__file__).resolve().parent.parent)).problems())
    sys.exit("\n".join(found) or None)
