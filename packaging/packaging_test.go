package main

import (
	"archive/tar"
	"errors"
	"io"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
)

// The packages for this machine are built from the checkout and tried. A second build, in another directory, has to give the same
// bytes.
func TestPackages(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("Debian packages and images are for Linux")
	}
	here := "linux/" + runtime.GOARCH
	out := t.TempDir()
	if err := run("..", out, []string{here}); err != nil {
		t.Fatal(err)
	}
	src, err := openSource("..")
	if err != nil {
		t.Fatal(err)
	}
	t.Run("deb", func(t *testing.T) {
		tryDeb(t, src, filepath.Join(out, "dlnode_"+src.version+"_"+runtime.GOARCH+".deb"))
	})
	t.Run("image", func(t *testing.T) { tryImage(t, filepath.Join(out, "dlnode_"+src.version+"_image.tar")) })
	t.Run("wheel", func(t *testing.T) {
		wheels, err := filepath.Glob(filepath.Join(out, "*.whl"))
		if err != nil || len(wheels) != 1 {
			t.Fatalf("got the wheels %v (%v), want one", wheels, err)
		}
		tryWheel(t, src, wheels[0])
	})
	t.Run("source", func(t *testing.T) {
		from := src.root
		if !strings.HasSuffix(src.version, "dirty") { // a URL lacks the changes that aren't committed
			commit := strings.TrimSpace(command(t, src.root, "git", "rev-parse", "HEAD"))
			from = "git+" + (&url.URL{Scheme: "file", Path: src.root}).String() + "@" + commit
		}
		tryWheel(t, src, from)
	})
	t.Run("sums", func(t *testing.T) { command(t, out, "sha256sum", "-c", "--quiet", "SHA256SUMS") })
	t.Run("again", func(t *testing.T) {
		if strings.HasSuffix(src.version, "dirty") {
			t.Skip("the checkout has changes that aren't committed, so a copy of it has another version")
		}
		copied := filepath.Join(t.TempDir(), "another place")
		command(t, src.root, "git", "clone", "--quiet", "--shared", ".", copied)
		again := t.TempDir()
		if err := run(copied, again, []string{here}); err != nil {
			t.Fatal(err)
		}
		command(t, "/", "diff", "-r", out, again)
	})
}

// command runs a program and returns its output.
func command(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	c := exec.Command(name, args...)
	c.Dir = dir
	b, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, b)
	}
	return string(b)
}

func tryDeb(t *testing.T, src *source, path string) {
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		t.Skip("needs dpkg-deb")
	}
	root := t.TempDir()
	command(t, "/", "dpkg-deb", "--raw-extract", path, root)
	command(t, root, "md5sum", "-c", "--quiet", "DEBIAN/md5sums")
	command(t, root, "test", "-x", "DEBIAN/postinst", "-a", "-d", "etc/dlnode")
	if got := command(t, "/", root+"/usr/bin/dlnode", "version"); !strings.HasPrefix(got, "dlnode "+src.version+",") {
		t.Errorf("dlnode version prints %q, want version %s", got, src.version)
	}
	for _, name := range []string{
		"lib/systemd/system/dlnode@.service", "usr/lib/sysusers.d/dlnode.conf", "usr/share/man/man1/dlnode-service.1.gz",
		"usr/share/bash-completion/completions/dlnode", "usr/share/zsh/vendor-completions/_dlnode", "usr/share/fish/vendor_completions.d/dlnode.fish",
		"usr/share/doc/dlnode/copyright", "usr/share/doc/dlnode/LICENSES-OF-LIBRARIES",
	} {
		if info, err := os.Stat(filepath.Join(root, name)); err != nil || info.Size() == 0 {
			t.Errorf("%s: empty or missing (%v)", name, err)
		}
	}
	if got := strings.TrimSpace(command(t, "/", "dpkg-deb", "-f", path, "Version")); got != src.version {
		t.Errorf("version %s, want %s", got, src.version)
	}
}

// tryWheel installs a wheel, a checkout or a URL into a new virtual environment.
// The dependencies come from pip's index.
func tryWheel(t *testing.T, src *source, what ...string) {
	env := t.TempDir()
	if out, err := exec.Command("python3", "-m", "venv", env).CombinedOutput(); err != nil {
		t.Skipf("needs python3 with venv: %v\n%s", err, out)
	}
	command(t, env, "bin/pip", append([]string{"install"}, what...)...)
	command(t, env, "bin/python", "-c", "import dlnode._data._feeder, dlnode._graph.hlo._convert, dlnode._run._probe")
	installed := strings.TrimSpace(command(t, env, "bin/python", "-c", "import dlnode; print(*dlnode.__path__)"))
	command(t, src.root, "diff", "-r", "-x", "__pycache__", "python/dlnode", installed)
	for _, line := range [][]string{{"bin/dlnode", "version"}, {"bin/python", "-m", "dlnode", "version"}} {
		if got := command(t, env, line[0], line[1:]...); !strings.HasPrefix(got, "dlnode "+src.version+",") {
			t.Errorf("%s prints %q, want version %s", line, got, src.version)
		}
	}
	tryTraining(t, src, env)
}

// tryTraining trains with the package in a virtual environment, outside the checkout, on the CPU and on an emulated
// GPU. PyTorch takes minutes to install, so it comes from the environment of make torch.
func tryTraining(t *testing.T, src *source, env string) {
	libraries := func(env string) string {
		const ask = "import sysconfig; print(sysconfig.get_path('purelib'))"
		return strings.TrimSpace(command(t, "/", filepath.Join(env, "bin/python"), "-c", ask))
	}
	torch := libraries(filepath.Join(src.root, "bin/.torch"))
	if err := os.WriteFile(filepath.Join(libraries(env), "torch.pth"), []byte(torch), 0o644); err != nil {
		t.Fatal(err)
	}
	command(t, env, "cp", filepath.Join(src.root, "packaging/testdata/train.py"), ".")
	bytecode := "PYTHONPYCACHEPREFIX=" + filepath.Join(src.root, "bin/.torch/bytecode") // as in the Makefile
	out := command(t, env, "env", "PATH=/usr/bin:/bin", "PYTHONPATH=", "PYTHONDONTWRITEBYTECODE=", bytecode,
		"DLNODE_EMULATED_GPUS=ok", "bin/python", "train.py")
	if !strings.Contains(out, "training on cuda:0") {
		t.Errorf("the program has not used the GPU:\n%s", out)
	}
}

func tryImage(t *testing.T, path string) {
	dir := t.TempDir()
	command(t, dir, "tar", "xf", path)
	named, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	list, err := named.IndexManifest()
	if err != nil || len(list.Manifests) != 1 {
		t.Fatalf("%v (%v), want one index", list, err)
	}
	index, err := named.ImageIndex(list.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	list, err = index.IndexManifest()
	if err != nil || len(list.Manifests) != 1 || list.Manifests[0].Platform.Architecture != runtime.GOARCH {
		t.Fatalf("%v (%v), want an image for %s", list, err, runtime.GOARCH)
	}
	img, err := index.Image(list.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	config, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if c := config.Config; c.User != "65532:65532" || c.WorkingDir != "/data" || strings.Join(c.Entrypoint, " ") != "/dlnode" {
		t.Errorf("config %+v", c)
	}
	want := map[string]int64{"data/": 0o1777, "tmp/": 0o1777, "dlnode": 0o755, "etc/ssl/certs/ca-certificates.crt": 0o644}
	got := modes(t, img)
	maps.DeleteFunc(got, func(name string, _ int64) bool { return want[name] == 0 })
	if !maps.Equal(got, want) {
		t.Errorf("modes %v, want %v", got, want)
	}
}

// modes returns the permissions of all files in an image.
func modes(t *testing.T, img v1.Image) map[string]int64 {
	all := map[string]int64{}
	layers, err := img.Layers()
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range layers {
		r, err := l.Uncompressed()
		if err != nil {
			t.Fatal(err)
		}
		files := tar.NewReader(r)
		for {
			h, err := files.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			all[h.Name] = h.Mode
		}
		r.Close()
	}
	return all
}
