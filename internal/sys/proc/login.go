package proc

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// BootID returns a text that is equal only for processes with the same running kernel and the same network namespace.
// It returns "" on systems other than Linux.
func BootID() string {
	boot, bootErr := os.ReadFile("/proc/sys/kernel/random/boot_id")
	network, networkErr := os.Readlink("/proc/self/ns/net")
	if bootErr != nil || networkErr != nil {
		return ""
	}
	return strings.TrimSpace(string(boot)) + " " + network
}

// OutliveLogin returns the words to put before a detached command so that it survives the end of this login. ok is
// false if systemd may end the command anyway.
//
// With KillUserProcesses, logind ends every process in the scope of a login. A process in a scope of the user's service
// manager survives, provided that the user lingers: see logind.conf(5).
func OutliveLogin(ctx context.Context) (prefix []string, ok bool) {
	prints := func(want string, command ...string) bool {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		out, err := exec.CommandContext(ctx, command[0], command[1:]...).Output()
		return err == nil && strings.TrimSpace(string(out)) == want
	}
	const logind = "org.freedesktop.login1"
	if !prints("b true", "busctl", "get-property", logind, "/org/freedesktop/login1", logind+".Manager", "KillUserProcesses") {
		return nil, true
	}
	scope := []string{"systemd-run", "--user", "--scope", "--quiet", "--"}
	lingers := prints("Linger=yes", "loginctl", "show-user", strconv.Itoa(os.Getuid()), "--property=Linger")
	if lingers && prints("", append(scope, "true")...) {
		return scope, true
	}
	return nil, false
}
