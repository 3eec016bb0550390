//go:build unix

package dispatch

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/host"
)

// A localHost runs the script with the local shell, and gets a program that only greets.
type localHost struct {
	*hosts
	home, dir string // dir is that of the build
	text      []byte
}

func newLocalHost(t *testing.T) localHost {
	t.Parallel()
	text := fmt.Appendf(nil, "#!/bin/sh\necho '%s{\"Protocol\": %q, \"Release\": \"'\"$0\"'\"}'; exit\n", host.Greeting, host.Protocol)
	text = append(text, strings.Repeat("# padding\n", 50_000)...)
	build := &program{path: writeFile(t, string(text)), name: fmt.Sprintf("%.8x", sha256.Sum256(text)), size: int64(len(text))}
	silent := &display{training: true, transfers: map[string]host.Transfer{}}
	h := localHost{hosts: &hosts{display: silent, programs: map[string]*program{"any": build}}, home: t.TempDir(), text: text}
	h.dir = filepath.Join(h.home, ".dlnode", "bin", build.name)
	must(t, os.MkdirAll(h.dir, 0o700))
	return h
}

func (h localHost) shell(t *testing.T) (*process, error) {
	return startProcess(t.Context(), false, "env", "HOME="+h.home, "PATH="+h.home+":/usr/bin:/bin", "sh", "-c", script)
}

// login returns the path of the program that the script has run.
func (h localHost) login(t *testing.T) (string, error) {
	p, err := h.shell(t)
	if err != nil {
		return "", err
	}
	defer p.kill()
	err = h.serve(p, "a", "any")
	return p.hello.Release, err
}

func TestConcurrentLoginsRepairTheProgram(t *testing.T) {
	for name, leftover := range map[string][]byte{"dlnode": nil, "part": make([]byte, 3*blockBytes+5)} {
		t.Run(name, func(t *testing.T) {
			h := newLocalHost(t)
			must(t, os.WriteFile(filepath.Join(h.dir, name), leftover, 0o700))
			must(t, errors.Join(each(2, func(int) error {
				_, err := h.login(t)
				return err
			})...))
			got, err := os.ReadFile(filepath.Join(h.dir, "dlnode"))
			if entries, _ := os.ReadDir(h.dir); !bytes.Equal(got, h.text) || len(entries) != 1 {
				t.Errorf("got %d of %d bytes, and the files %v: %v", len(got), len(h.text), entries, err)
			}
		})
	}
}

func TestACutUploadResumes(t *testing.T) {
	h := newLocalHost(t)
	for _, want := range []string{"send 0", "send 2"} {
		p, err := h.shell(t)
		must(t, err)
		fmt.Fprintln(p.in, filepath.Base(h.dir), len(h.text))
		if got, err := p.expect(host.Greeting, 0); got != want {
			t.Fatalf("got %q, want %q: %v", got, want, err)
		}
		_, err = p.in.Write(h.text[:2*blockBytes+9])
		must(t, errors.Join(err, p.in.Close()))
		if p.wait() == nil {
			t.Error("the script has accepted a part of the program")
		}
	}
}

func TestOnlyTheSameBuildIsTakenFromThePath(t *testing.T) {
	h := newLocalHost(t)
	installed := filepath.Join(h.home, "dlnode")
	for _, suffix := range []string{"", "# another build"} {
		must(t, exec.Command("install", writeFile(t, string(h.text)+suffix), installed).Run())
		if ran, err := h.login(t); err != nil || (ran == installed) != (suffix == "") {
			t.Errorf("%q: the script has run %s: %v", suffix, ran, err)
		}
	}
}
