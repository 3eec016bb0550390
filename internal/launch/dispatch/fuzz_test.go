package dispatch

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzHostfile takes any bytes for a file of hosts. No accepted name is an option of ssh, or special to a shell.
func FuzzHostfile(f *testing.F) {
	f.Add([]byte("a slots=4 # the first\r\nann@b:2\nssh://[::1]:22 max-slots = 2\n"))
	f.Add([]byte("\xff\xfea\x00\n\x00"))
	fuzz.Run(f, func(t *testing.T, content []byte) {
		path := filepath.Join(t.TempDir(), "hosts")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		names, _ := ReadHosts(nil, path) // nil for an invalid file
		for _, name := range names {
			if name[0] == '-' || strings.ContainsAny(name, " \t\n;&|<>$`'\"\\") || !safeName.MatchString(nodeName(name)) {
				t.Errorf("the host %q is accepted, with the node %q", name, nodeName(name))
			}
		}
	})
}
