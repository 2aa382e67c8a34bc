"""scenarios/faults/examples/check runs these tests with the installed wheel."""

import pytest
from detcd_faults import Cluster, ControlError

pytest_plugins = ["pytester"]


@pytest.mark.detcd("--members", 1, "--auth")
def test_marker_sets_flags(detcd: Cluster) -> None:
    assert detcd.endpoints == [f"http://{detcd.host}:{detcd.port}"]
    assert detcd.variables["ETCD_USERNAME"] == "root"


def test_refusals_give_the_reason(detcd: Cluster) -> None:
    with pytest.raises(ControlError, match="nonsense"):
        detcd.inject("nonsense")
    with pytest.raises(ControlError, match="does not hold"):
        detcd.wait("key /a exists", timeout=0.05)


def test_only_a_lasting_finding_fails_the_test(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import threading, urllib.request, pytest

        def put(detcd):
            url = detcd.endpoints[0] + "/v3/kv/put"
            urllib.request.urlopen(url, b'{"key": "YQ=="}').close()

        @pytest.mark.detcd("--eventually", "key a exists")
        def test_recovers(detcd):
            assert detcd.findings()
            threading.Timer(0.2, put, [detcd]).start()

        @pytest.mark.detcd("--eventually", "key a exists", recovery=0)
        def test_does_not_recover(detcd):
            pass
    """)
    result = pytester.runpytest()
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["*test_does_not_recover*", "eventually: *"])


def test_invalid_flag_is_reported(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest

        @pytest.mark.detcd("--nonsense")
        def test(detcd):
            pass
    """)
    result = pytester.runpytest()
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(["*unexpected argument '--nonsense'*"])


def test_uses_the_surrounding_cluster(
    detcd: Cluster, pytester: pytest.Pytester
) -> None:
    pytester.makepyfile(f"""
        def test(detcd):
            assert detcd.endpoints == {detcd.endpoints}
    """)
    with pytest.MonkeyPatch.context() as patch:
        for name, value in detcd.variables.items():
            patch.setenv(name, value)
        pytester.runpytest().assert_outcomes(passed=1)
