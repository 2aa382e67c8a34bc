package detcdfaults

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// serve runs a cluster until the end of the test, and returns its variables.
func serve(t testing.TB, flags []string) map[string]string {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "serve.log"))
	if err != nil {
		t.Fatalf("%v", err)
	}
	defer log.Close()
	output := func() string {
		text, _ := os.ReadFile(log.Name())
		return string(text)
	}

	ctx, stop := context.WithCancel(context.Background())
	command := exec.CommandContext(ctx, "detcd-faults", append([]string{"serve"}, flags...)...)
	command.Stdout, command.Stderr = log, log
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
	command.WaitDelay = patience
	endWithParent(command)
	if err := command.Start(); err != nil {
		stop()
		t.Fatalf("install detcd-faults, or add its folder to PATH: %v", err)
	}
	var failure error
	ended := make(chan struct{})
	go func() {
		failure = command.Wait()
		close(ended)
	}()
	isReady := false
	t.Cleanup(func() {
		stop()
		<-ended
		if isReady && failure != nil && !errors.Is(failure, context.Canceled) {
			t.Errorf("detcd-faults serve ended with %v:\n%s", failure, output())
		}
	})

	late := time.After(patience)
	for !strings.Contains(output(), "\n# Ready") {
		select {
		case <-time.After(poll):
			continue
		case <-ended:
		case <-late:
		}
		t.Fatalf("detcd-faults serve did not start:\n%s", output())
	}
	isReady = true
	return exported(output())
}

func exported(script string) map[string]string {
	variables := map[string]string{}
	for _, line := range strings.Split(script, "\n") {
		if assignment, ok := strings.CutPrefix(line, "export "); ok {
			name, value, _ := strings.Cut(assignment, "=")
			variables[name] = strings.NewReplacer(`'\''`, "'", "'", "").Replace(value)
		}
	}
	return variables
}
