// Package detcdfaults gives a test an etcd cluster that accepts faults.
//
// The module is not published. Name its folder in your module:
//
//	go mod edit -replace detcdfaults=FOLDER && go get detcdfaults
package detcdfaults

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	patience = time.Minute
	poll     = 25 * time.Millisecond
)

// A Cluster belongs to one test. Its methods end the test on an error, so call them from the test's goroutine.
type Cluster struct {
	// Endpoints has the URLs of the members.
	Endpoints []string
	// Host and Port belong to the first member.
	Host string
	Port int
	// Variables has ETCD_ENDPOINTS, and the login and the TLS files if there are any.
	Variables map[string]string
	// Recovery is how long a finding may last after the test. The default is 20 seconds.
	Recovery time.Duration

	t testing.TB
}

// A Finding is a mistake of the program. docs/test/client-checks.md describes each check.
type Finding struct {
	Check   string   `json:"checker"`
	Message string   `json:"message"`
	Details []string `json:"details"`
}

func (f Finding) String() string {
	return strings.Join(append([]string{f.Check + ": " + f.Message}, f.Details...), "\n  ")
}

// Start returns the cluster of the surrounding `detcd-faults run`, which then does the checks.
// Otherwise it starts `detcd-faults serve` from PATH with the flags, and the test fails if a finding outlasts Recovery.
//
// Deferred calls and the end of t.Context come before that check. If they stop your program, first Wait until it has
// recovered.
func Start(t testing.TB, flags ...string) *Cluster {
	t.Helper()
	c := &Cluster{Recovery: 20 * time.Second, t: t}
	isOwner := os.Getenv("DETCD_FAULTS_URL") == ""
	if isOwner {
		c.Variables = serve(t, flags)
	} else {
		c.Variables = inherited()
	}
	c.Endpoints = strings.Split(c.Variables["ETCD_ENDPOINTS"], ",")
	first, err := url.Parse(c.Endpoints[0])
	if err == nil {
		c.Host = first.Hostname()
		c.Port, err = strconv.Atoi(first.Port())
	}
	if err != nil {
		t.Fatalf("ETCD_ENDPOINTS must begin with a URL that has a port, but is %q", c.Variables["ETCD_ENDPOINTS"])
	}
	if isOwner {
		t.Cleanup(c.check)
	}
	return c
}

// Inject returns when the fault has begun, or at once if the step has a trigger.
func (c *Cluster) Inject(step string) {
	c.t.Helper()
	if err := c.call("POST", "/v1/faults", map[string]string{"step": step}, 0, &struct{}{}); err != nil {
		c.t.Fatalf("%s: %v", step, err)
	}
}

// Wait returns a revision at which the condition holds.
func (c *Cluster) Wait(condition string, timeout time.Duration) int64 {
	c.t.Helper()
	var answer struct{ Revision int64 }
	body := map[string]string{"condition": condition, "timeout": fmt.Sprintf("%dms", timeout.Milliseconds())}
	if err := c.call("POST", "/v1/wait", body, timeout, &answer); err != nil {
		c.t.Fatalf("waiting for up to %v: %v", timeout, err)
	}
	return answer.Revision
}

// Findings returns the current findings. Some disappear when the program recovers.
func (c *Cluster) Findings() []Finding {
	c.t.Helper()
	var answer struct{ Findings []Finding }
	if err := c.call("GET", "/v1/status", nil, 0, &answer); err != nil {
		c.t.Fatalf("cannot read the findings: %v", err)
	}
	return answer.Findings
}

func (c *Cluster) check() {
	c.t.Helper()
	if c.t.Skipped() {
		return
	}
	deadline := time.Now().Add(c.Recovery)
	findings := c.Findings()
	for len(findings) > 0 && !c.t.Failed() && time.Now().Before(deadline) {
		time.Sleep(poll)
		findings = c.Findings()
	}
	for _, finding := range findings {
		c.t.Errorf("%v", finding)
	}
}

func (c *Cluster) call(method, path string, body map[string]string, wait time.Duration, answer any) error {
	var content bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&content).Encode(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, c.Variables["DETCD_FAULTS_URL"]+path, &content)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	// Tests may replace the default transport, and may look for the goroutines of idle connections.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: wait + patience}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return json.NewDecoder(response.Body).Decode(answer)
	}
	var refusal struct{ Error string }
	if json.NewDecoder(response.Body).Decode(&refusal) != nil {
		return errors.New(response.Status)
	}
	return errors.New(refusal.Error)
}

func inherited() map[string]string {
	variables := map[string]string{}
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		for _, prefix := range []string{"ETCD_", "ETCDCTL_", "DETCD_FAULTS_"} {
			if strings.HasPrefix(name, prefix) {
				variables[name] = value
			}
		}
	}
	return variables
}
