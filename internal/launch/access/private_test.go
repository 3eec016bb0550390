package access

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestCredentialsThatAllCanReadAreRejected(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("modes do not control access on Windows")
	}
	for _, c := range []struct {
		name                string
		dir, file           fs.FileMode
		isMount, isRejected bool
	}{
		{name: "the usual umask", dir: 0o755, file: 0o644, isRejected: true},
		{name: "after the remedy", dir: 0o755, file: 0o600},
		{name: "the group of a service", dir: 0o755, file: 0o640},
		{name: "a private directory", dir: 0o700, file: 0o644},
		{name: "a volume of a pod", dir: 0o755, file: 0o644, isMount: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, err := os.MkdirTemp("/tmp", "access") // all users can reach it, unlike t.TempDir
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { os.RemoveAll(dir) })
			file, stored := filepath.Join(dir, "secret"), filepath.Join(dir, "..2027", "secret")
			err = errors.Join(os.Mkdir(filepath.Dir(stored), 0o700), os.Chmod(filepath.Dir(stored), 0o755),
				os.WriteFile(stored, []byte("a secret"), 0o600), os.Chmod(stored, c.file), os.Chmod(dir, c.dir))
			if c.isMount {
				err = errors.Join(err, os.Symlink("..2027", filepath.Join(dir, "..data")), os.Symlink("..data/secret", file))
			} else {
				err = errors.Join(err, os.Symlink(stored, file))
			}
			if err != nil {
				t.Fatal(err)
			}
			_, secretErr := Credentials{SecretFile: file}.Secrets()
			_, keyErr := Credentials{Cert: file, Key: file, CA: file}.TLS(nil)
			for _, err := range []error{secretErr, keyErr} {
				if hasRemedy := err != nil && strings.Contains(err.Error(), "chmod 600 "+file); hasRemedy != c.isRejected {
					t.Errorf("got the error %v, want a rejection: %v", err, c.isRejected)
				}
			}
			if secretErr != nil && !c.isRejected {
				t.Error(secretErr)
			}
		})
	}
}
