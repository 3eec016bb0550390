package access

import (
	"os"
	"path/filepath"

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
	resolved, err := files.Resolve(file)
	if err != nil {
		return false
	}
	// The kubelet keeps the files of a volume in a directory to which the link ..data leads.
	for dir := filepath.Dir(resolved); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		target, err := os.Readlink(filepath.Join(filepath.Dir(dir), "..data"))
		if err == nil && target == filepath.Base(dir) {
			return true
		}
	}
	return files.IsMountedAlone(resolved) // as with subPath
}
