package detcdfaults

import (
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"
)

// A recorder keeps the failures that would otherwise fail the test.
type recorder struct {
	testing.TB
	failures string
	cleanups []func()
}

func (r *recorder) Cleanup(cleanup func()) { r.cleanups = append(r.cleanups, cleanup) }

func (r *recorder) Errorf(format string, values ...any) { r.failures += fmt.Sprintf(format, values...) }

func (r *recorder) Fatalf(format string, values ...any) {
	r.Errorf(format, values...)
	runtime.Goexit()
}

func expectFailure(t *testing.T, expected string, test func(testing.TB)) {
	t.Helper()
	r := &recorder{TB: t}
	run := func(part func()) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			part()
		}()
		<-done
	}
	run(func() { test(r) })
	for i := len(r.cleanups) - 1; i >= 0; i-- {
		run(r.cleanups[i])
	}
	if !strings.Contains(r.failures, expected) {
		t.Errorf("the failures %q lack %q", r.failures, expected)
	}
}

func TestFailuresGiveTheReason(t *testing.T) {
	expectFailure(t, "unexpected argument", func(t testing.TB) { Start(t, "--nonsense") })
	expectFailure(t, "nonsense", func(t testing.TB) { Start(t).Inject("nonsense") })
	expectFailure(t, "does not hold", func(t testing.TB) { Start(t).Wait("key a exists", time.Millisecond) })
	expectFailure(t, "eventually: ", func(t testing.TB) { Start(t, "--eventually", "key a exists").Recovery = 0 })
	t.Setenv("PATH", "")
	expectFailure(t, "install detcd-faults", func(t testing.TB) { Start(t) })
}

func TestProgramMayRecoverAfterTheTest(t *testing.T) {
	cluster := Start(t, "--members", "1", "--eventually", "key a exists")
	if len(cluster.Findings()) == 0 {
		t.Fatal("the missing key is no finding")
	}
	time.AfterFunc(200*time.Millisecond, func() {
		url := fmt.Sprintf("http://%s:%d/v3/kv/put", cluster.Host, cluster.Port)
		if response, err := http.Post(url, "application/json", strings.NewReader(`{"key": "YQ=="}`)); err == nil {
			response.Body.Close()
		}
	})
}

func TestUsesTheSurroundingCluster(t *testing.T) {
	outer := Start(t)
	for name, value := range outer.Variables {
		t.Setenv(name, value)
	}
	if inner := Start(t); inner.Port != outer.Port {
		t.Errorf("the port is %d instead of %d", inner.Port, outer.Port)
	}
}

func TestReadsQuotedValues(t *testing.T) {
	if value := exported(`export A='/it'\''s a=b'`)["A"]; value != "/it's a=b" {
		t.Errorf("the value is %q", value)
	}
}
