package detcdfaults

import (
	"os/exec"
	"syscall"
)

// A test that exceeds the timeout of `go test` ends without its cleanups.
func endWithParent(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
}
