package main

import (
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestARedirectedCredentialIsPrivate(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("files have no modes")
	}
	for _, args := range [][]string{{"secret"}, {"secret", "--http-token"}} {
		out, err := os.Create(filepath.Join(t.TempDir(), "output"))
		check(t, err)
		check(t, out.Chmod(0o644))
		code := NewMain(nil, out, io.Discard, []string{"DLNODE_SECRET=a secret for this test only"}).Run(t.Context(), args)
		info, err := out.Stat()
		check(t, err)
		check(t, out.Close())
		if code != codeDone || info.Size() == 0 || info.Mode().Perm() != 0o600 {
			t.Errorf("%v: exit code %d, %d bytes with the mode %v", args, code, info.Size(), info.Mode())
		}
	}
}
