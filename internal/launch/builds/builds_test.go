//go:build unix

package builds

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// here is the platform of the hosts in these tests, since Go has compiled its runtime already.
const here = Platform(runtime.GOOS + "/" + runtime.GOARCH)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path string, content []byte) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, content, 0o644))
}

// newCheckout returns the source of a dlnode that prints its release.
func newCheckout(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "my clone")
	write(t, filepath.Join(dir, "go.mod"), []byte("module "+module+"\ngo 1.27\n"))
	const program = "package main\nvar version string\nfunc main() { print(version) }\n"
	write(t, filepath.Join(dir, "cmd/dlnode/main.go"), []byte(program))
	write(t, filepath.Join(dir, childPackage, "main.go"), []byte("package main\nfunc main() {}\n"))
	check(t, os.CopyFS(filepath.Join(dir, builderPackage), os.DirFS(filepath.Join("../../..", builderPackage))))
	return dir
}

// finderIn returns the finder of a program for another platform that was just built into a directory.
func finderIn(t *testing.T, dir, release string) *Finder {
	own := New("plan9/386", []byte("running"))
	own.path, own.modified = filepath.Join(dir, programName), time.Now()
	cache := t.TempDir()
	f := NewFinder(release, slog.New(slog.DiscardHandler))
	f.running = func() (*Build, error) { return own, nil }
	f.cache = func() (string, error) { return cache, nil }
	f.workDir = t.TempDir()
	return f
}

func remedyOf(t *testing.T, f *Finder) string {
	t.Helper()
	_, err := f.Compile(t.Context(), here)
	missing, ok := errors.AsType[*MissingError](err)
	if !ok {
		t.Fatalf("got %v, want a MissingError", err)
	}
	return missing.Remedy
}

func TestOnlyTheSameSourceIsCompiled(t *testing.T) {
	t.Parallel()
	const release = "0.0.0+1.g0123456789.dirty"
	checkout := newCheckout(t)
	f := finderIn(t, filepath.Join(checkout, "bin"), release)
	write(t, filepath.Join(checkout, "README.md"), []byte("no part of the program"))
	b, err := f.Compile(t.Context(), here)
	check(t, err)
	if b.Platform != here || !bytes.Contains(b.Content, []byte(release)) {
		t.Errorf("the build for %s lacks its release", b.Platform)
	}

	later := time.Now().Add(time.Hour)
	check(t, os.Chtimes(filepath.Join(checkout, "cmd/dlnode/main.go"), later, later))
	next := finderIn(t, filepath.Join(checkout, "bin"), release)
	if remedy := remedyOf(t, next); !strings.HasSuffix(remedy, "make build") {
		t.Errorf("after an edit: %s", remedy)
	}
	next.cache = f.cache
	if again, err := next.Find(here); err != nil || again == nil || again.Name != b.Name {
		t.Errorf("a later command does not find the compiled program: %v", err)
	}
}

// newClone is newCheckout with a second file, and with the tag v1.2.0.
func newClone(t *testing.T) string {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip(err)
	}
	checkout := newCheckout(t)
	write(t, filepath.Join(checkout, "cmd/dlnode/more.go"), []byte("package main\n"))
	const script = "git init -q; git add .; git -c user.name=a -c user.email=a@b commit -qm c; git tag v1.2.0"
	commit := exec.Command("sh", "-ec", script)
	commit.Dir, commit.Env = checkout, []string{"PATH=" + os.Getenv("PATH")}
	check(t, commit.Run())
	return checkout
}

func TestOtherSourceIsNotTakenForThatOfTheProgram(t *testing.T) {
	t.Parallel()
	const old, later = "touch -t 200001010000 ", "touch -t 209901010000 "
	for _, c := range []struct {
		release, edit string
		installed     bool // outside of the clone
		want          error
	}{
		{"1.2.0", "echo >README.md; cp more.go a_test.go; " + later + "main.go a_test.go", false, nil},
		{"1.3.0", "true", false, errNoSource},
		{"1.2.0", "echo >>more.go; " + old + "more.go", false, errEdited},
		{"1.2.0", "echo >>../dlnode-card/main.go", false, errEdited},
		{"1.2.0", "rm more.go", false, errEdited},
		{"1.2.0", "cp more.go new.go; " + old + "new.go", false, nil},
		{"1.2.0", "cp more.go new.go; " + later + "new.go", false, errEdited},
		{"1.2.0", "cp more.go new.go; " + old + "new.go", true, errNoSource},
		{"1.2.0+dirty", "rm more.go; " + later + ".", false, errEdited},
	} {
		checkout := newClone(t)
		f := finderIn(t, filepath.Join(checkout, "bin"), c.release)
		if c.installed {
			f = finderIn(t, t.TempDir(), c.release)
		}
		f.workDir = checkout
		edit := exec.Command("sh", "-ec", c.edit)
		edit.Dir = filepath.Join(checkout, mainPackage)
		check(t, edit.Run())
		own, _ := f.running()
		if _, err := f.source(t.Context(), own); err != c.want {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestAProgramIsCompiledForAnyProcessorAndFromUnchangedSource(t *testing.T) {
	t.Setenv("GOAMD64", "v3")
	t.Setenv("GOARM64", "v9.0")
	checkout := newCheckout(t)
	f := finderIn(t, filepath.Join(checkout, "bin"), "unknown")
	b, err := f.Compile(t.Context(), here)
	check(t, err)
	if bytes.Contains(b.Content, []byte("GOAMD64=v3")) || bytes.Contains(b.Content, []byte("GOARM64=v9.0")) {
		t.Error("the program needs the processor that the user has chosen for this computer")
	}

	later := time.Now().Add(time.Hour) // as if the user edited the file while the compiler runs
	check(t, os.Chtimes(filepath.Join(checkout, "cmd/dlnode/main.go"), later, later))
	own, _ := f.running()
	out := filepath.Join(t.TempDir(), programName)
	if err := f.compile(t.Context(), own, checkout, here, out); !errors.Is(err, errEdited) {
		t.Errorf("after an edit: got %v", err)
	}
	if _, err := os.Stat(out); err == nil {
		t.Error("the program from the edited source is kept")
	}
}

func TestAnInstalledProgramKnowsItsCheckoutByTheCommit(t *testing.T) {
	t.Parallel()
	checkout := newClone(t)
	for release, want := range map[string]error{"1.2.0": nil, "1.2.0+dirty": errNoSource, "1.3.0": errNoSource} {
		f := finderIn(t, t.TempDir(), release)
		f.workDir = filepath.Join(checkout, "cmd")
		own, _ := f.running()
		if _, err := f.source(t.Context(), own); err != want {
			t.Errorf("%s: got %v, want %v", release, err, want)
		}
	}
}

func TestReleasesNameCommits(t *testing.T) {
	t.Parallel()
	for release, want := range map[string]string{
		"1.2.0": "v1.2.0", "v1.2.0-rc1": "v1.2.0-rc1", "1.2.0+5.g7faa619ab5": "7faa619ab5",
		"v0.0.0-20260102030405-7faa619ab5cd": "7faa619ab5cd", "v0.0.0-20260102030405-7faa619ab5cd+dirty": "",
		"1.2.0+5.g7faa619ab5.dirty": "", "unknown": "", "(devel)": "",
	} {
		if got := commitOf(release); got != want {
			t.Errorf("%s: got %q, want %q", release, got, want)
		}
	}
}

func TestTheAdvisedCommandMakesAProgramThatIsFoundInAnyForm(t *testing.T) {
	t.Parallel()
	f := finderIn(t, t.TempDir(), "1.2.0-rc1")
	command := exec.Command("sh", "-c", strings.Split(remedyOf(t, f), "\n")[1])
	command.Dir = newCheckout(t)
	if out, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", command, err, out)
	}
	want, err := f.Find(here)
	if want == nil {
		t.Fatalf("the advice has not helped: %v", err)
	}

	folder := "dlnode_1.2.0-rc1_" + here.inName()
	wheel := "dlnode-1.2.0rc1-py3-none-" + strings.ReplaceAll(wheelTags[here], "*", "any") + ".whl"
	archive := tarOf(t, folder+"/dlnode", want.Content)
	for name, content := range map[string][]byte{
		folder + "/dlnode": want.Content,
		folder + ".tar.gz": archive,
		wheel:              zipOf(t, "dlnode-1.2.0rc1.data/scripts/dlnode", want.Content),
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, name)
		write(t, path, content)
		if b, err := finderIn(t, dir, "1.2.0").Find(here); b != nil || err != nil {
			t.Errorf("%s was taken for another release: %v", name, err)
		}
		beside := finderIn(t, dir, "1.2.0-rc1")
		extracted := finderIn(t, filepath.Join(dir, "dlnode_1.2.0-rc1_plan9_386"), "1.2.0-rc1")
		named := finderIn(t, t.TempDir(), "1.2.0")
		check(t, named.Add(path))
		for i, f := range []*Finder{beside, extracted, named} {
			if b, err := f.Find(here); b == nil || b.Name != want.Name {
				t.Errorf("%s: finder %d has not found it: %v", name, i, err)
			}
		}
		write(t, path, []byte("an upgrade"))
		if b, err := named.Find(here); err != nil || !bytes.Equal(b.Content, want.Content) {
			t.Errorf("%s: the build has changed with its file: %v", name, err)
		}
	}

	for name, content := range map[string][]byte{
		"script": []byte("#!/bin/sh"), "cut": archive[:len(archive)-4], "other": zipOf(t, "README", nil),
	} {
		path := filepath.Join(t.TempDir(), name)
		write(t, path, content)
		if err := f.Add(path); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func tarOf(t *testing.T, name string, content []byte) []byte {
	var b bytes.Buffer
	compressed, err := gzip.NewWriterLevel(&b, gzip.NoCompression)
	check(t, err)
	members := tar.NewWriter(compressed)
	check(t, members.WriteHeader(&tar.Header{Name: name, Size: int64(len(content))}))
	_, err = members.Write(content)
	check(t, errors.Join(err, members.Close(), compressed.Close()))
	return b.Bytes()
}

func zipOf(t *testing.T, name string, content []byte) []byte {
	var b bytes.Buffer
	members := zip.NewWriter(&b)
	member, err := members.CreateHeader(&zip.FileHeader{Name: name})
	check(t, err)
	_, err = member.Write(content)
	check(t, errors.Join(err, members.Close()))
	return b.Bytes()
}

func TestUnameNamesThePlatform(t *testing.T) {
	t.Parallel()
	for uname, want := range map[string]Platform{
		"Linux x86_64": "linux/amd64", "Linux aarch64": "linux/arm64", "Darwin arm64": "darwin/arm64",
	} {
		if got := PlatformOf(uname); got != want {
			t.Errorf("%s: got %s, want %s", uname, got, want)
		}
	}
}

func TestAHugeProgramInAnArchiveIsNotRead(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	compressed := gzip.NewWriter(&b)
	err := tar.NewWriter(compressed).WriteHeader(&tar.Header{Name: programName, Size: 8 << 30})
	check(t, errors.Join(err, compressed.Close()))
	if _, err := programInTar(b.Bytes()); err == nil || !strings.Contains(err.Error(), "the limit is 536870912") {
		t.Error(err)
	}
}
