package access

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// CheckPrivate returns a *run.ConfigError if every user of the machine can read the credential that a flag names.
func CheckPrivate(flag, file string) error {
	if !files.AllCanRead(file) || isMountedInPod(file) {
		return nil
	}
	remedy := advice.To("To make it private", advice.Program("chmod", "600").Arg(file))
	return run.Invalid("%s: every user of this machine can read %s, and could copy or change the model with it. "+
		"Replace it if one of them may have read it.\n%s", flag, file, remedy)
}

// isMountedInPod reports whether Kubernetes has mounted a file. Its default mode is 644, but only the pod can see it.
func isMountedInPod(file string) bool {
	// The kubelet keeps the files of a volume in a directory to which the link ..data leads.
	if resolved, err := files.Resolve(file); err == nil {
		for dir := filepath.Dir(resolved); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			target, err := os.Readlink(filepath.Join(filepath.Dir(dir), "..data"))
			if err == nil && target == filepath.Base(dir) {
				return true
			}
		}
	}
	// With subPath, it mounts the file alone, read-only.
	return os.Getenv("KUBERNETES_SERVICE_HOST") != "" && isOnReadOnlyMount(file)
}

// isOnReadOnlyMount tells by setting the mode that a file already has. Linux checks the mount before the owner.
func isOnReadOnlyMount(file string) bool {
	info, err := os.Stat(file)
	return err == nil && errors.Is(os.Chmod(file, info.Mode()), syscall.EROFS)
}
