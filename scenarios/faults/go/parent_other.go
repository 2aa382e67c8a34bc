//go:build !linux

package detcdfaults

import "os/exec"

func endWithParent(*exec.Cmd) {}
