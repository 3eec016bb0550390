//go:build unix

package dispatch

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/launch/builds"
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
	build := builds.New("any", text)
	silent := &display{training: true, transfers: map[string]host.Transfer{}, log: slog.New(slog.DiscardHandler)}
	finder := builds.NewFinder("1.0.0", silent.log)
	finder.Use(build)
	h := localHost{hosts: &hosts{version: "1.0.0", display: silent, finder: finder}, home: t.TempDir(), text: text}
	h.dir = filepath.Join(h.home, ".dlnode", "bin", build.Name)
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
	err = h.serve(t.Context(), session{p, "any"}, "a")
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

// repeatUpload completes a corrupt part, and then sends the whole program as the script asks. It does not confirm the
// second upload.
func (h localHost) repeatUpload(t *testing.T) *process {
	must(t, os.WriteFile(filepath.Join(h.dir, "part"), make([]byte, blockBytes), 0o600))
	p, err := h.shell(t)
	must(t, err)
	upload := func(block int) {
		_, err := p.expect(fmt.Sprint(host.Greeting, "send ", block), time.Minute)
		must(t, err)
		_, err = p.in.Write(h.text[block*blockBytes:])
		must(t, err)
		_, err = p.expect(host.Greeting+"received", time.Minute)
		must(t, err)
	}
	fmt.Fprintln(p.in, filepath.Base(h.dir), len(h.text))
	upload(1)
	fmt.Fprintln(p.in)
	upload(0)
	return p
}

func TestAnotherLoginCannotDeleteARepeatedUpload(t *testing.T) {
	h := newLocalHost(t)
	p := h.repeatUpload(t)
	defer p.kill()
	must(t, os.RemoveAll(filepath.Join(h.dir, "part"))) // as a login does that has found it corrupt too
	fmt.Fprintln(p.in)
	if got, err := p.expect(host.Greeting, 0); !strings.HasPrefix(got, `{"Protocol"`) {
		t.Errorf("got %q, want the greeting of the program: %v", got, err)
	}
}

func TestARepeatedUploadThatIsCutLeavesNoFile(t *testing.T) {
	h := newLocalHost(t)
	p := h.repeatUpload(t)
	must(t, p.in.Close())
	if p.wait() == nil {
		t.Error("the script has accepted an upload that was not confirmed")
	}
	if entries, err := os.ReadDir(h.dir); err != nil || len(entries) > 0 {
		t.Errorf("got the files %v: %v", entries, err)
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

func TestAHostWithTheReleaseNeedsNoBuild(t *testing.T) {
	h := newLocalHost(t)
	installed := filepath.Join(h.home, ".local", "bin", "dlnode")
	must(t, os.MkdirAll(filepath.Dir(installed), 0o700))
	for _, release := range []string{"1.0.0", "1.0.0+1.g0123456789"} {
		text := fmt.Sprintf("#!/bin/sh\n[ $1 = version ] && exec echo 'dlnode %s, go1'\n%s", release, h.text)
		must(t, exec.Command("install", writeFile(t, text), installed).Run())
		p, err := h.shell(t)
		must(t, err)
		err = h.serve(t.Context(), session{p, "linux/riscv64"}, "a")
		p.kill()
		if release == h.version && (err != nil || !strings.HasSuffix(p.hello.Release, ".local/bin/dlnode")) {
			t.Errorf("the script has run %q: %v", p.hello.Release, err)
		}
		if release != h.version && !errors.As(err, new(*builds.MissingError)) {
			t.Errorf("with the release %s: got %v", release, err)
		}
	}
}

// fakeSSH puts an ssh on the PATH that reaches a local shell, whose uname names the host as its processor. It returns
// the file that lists the logins.
func fakeSSH(t *testing.T) (logins string) {
	bin := t.TempDir()
	logins = filepath.Join(bin, "logins")
	for name, text := range map[string]string{
		"ssh":   `while [ "$1" != -- ]; do shift; done; echo "$2" >>"$HOME/logins"; HOST=$2 exec sh -c "$3"`,
		"uname": `echo Plan9 "$HOST"`,
	} {
		must(t, exec.Command("install", writeFile(t, "#!/bin/sh\n"+text), filepath.Join(bin, name)).Run())
	}
	installed := "#!/bin/sh\n[ $HOST = good ] || exit\n[ $1 = version ] && exec echo 'dlnode 1.0.0, go1'\n" +
		fmt.Sprintf("echo '%s{\"Protocol\": %q}'", host.Greeting, host.Protocol)
	must(t, exec.Command("install", writeFile(t, installed), filepath.Join(bin, "dlnode")).Run())
	t.Setenv("HOME", bin)
	t.Setenv("PATH", bin+":/usr/bin:/bin")
	return logins
}

func TestHostsWithoutAProgramAreNamedBeforeTheWork(t *testing.T) {
	logins := fakeSSH(t)
	var said strings.Builder
	log := slog.New(slog.NewTextHandler(&said, nil))

	o := Options{Release: "1.0.0", Hosts: []string{"bad"}}
	if _, err := o.PrepareHosts(t.Context(), t.TempDir(), log); !errors.As(err, new(*builds.MissingError)) {
		t.Fatalf("without any usable host: got %v", err)
	}

	o.Hosts = []string{"bad", "good"}
	end, err := o.PrepareHosts(t.Context(), t.TempDir(), log)
	must(t, err)
	defer end()
	if !strings.Contains(said.String(), "cannot use bad: there is no dlnode for plan9/bad") {
		t.Errorf("the warning is %q", said.String())
	}
	h := newHosts(o, &display{log: log})
	for want := 1; want <= 2; want++ { // the first start takes over the early login
		p, err := h.start(t.Context(), "good")
		must(t, err)
		p.kill()
		if text, _ := os.ReadFile(logins); strings.Count(string(text), "good") != want {
			t.Errorf("after start %d, the logins are %q", want, text)
		}
	}
}

func TestAnExpiredEarlyLoginIsRepeated(t *testing.T) {
	fakeSSH(t)
	log := slog.New(slog.DiscardHandler)
	o := Options{Release: "1.0.0", Hosts: []string{"good"}}
	end, err := o.PrepareHosts(t.Context(), t.TempDir(), log)
	must(t, err)
	defer end()
	early := o.early.byHost["good"]
	<-early.done
	early.kill()
	p, err := newHosts(o, &display{log: log}).start(t.Context(), "good")
	must(t, err)
	p.kill()
}
