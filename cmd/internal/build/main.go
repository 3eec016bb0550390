// Command build compiles dlnode with the program dlnode-card inside, so that one static file can use GPUs. Run it in
// the root of the source. It passes all that follows "--" to each "go build":
//
//	go run ./cmd/internal/build -platform linux/arm64 -o bin/dlnode -- -trimpath
//
// The source has an empty file in place of dlnode-card. An overlay replaces it, so no file of the source changes.
package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// placeholder is the file that package remote embeds.
const placeholder = "internal/sys/card/remote/dlnode-card.gz"

// withCards lists the platforms for which NVIDIA has a driver that dlnode can use.
var withCards = []string{"linux/amd64", "linux/arm64"}

type builder struct {
	platform string
	flags    []string // of go build
}

func main() {
	log.SetFlags(0)
	platform := flag.String("platform", runtime.GOOS+"/"+runtime.GOARCH, "`GOOS/GOARCH` of the program")
	out := flag.String("o", "bin/dlnode", "`file` to write")
	flag.Parse()
	if err := (builder{*platform, flag.Args()}).build(*out); err != nil {
		log.Fatal(err)
	}
}

func (b builder) build(out string) (err error) {
	if !slices.Contains(withCards, b.platform) {
		return b.compile(out, "./cmd/dlnode")
	}
	dir, err := os.MkdirTemp("", "dlnode-build-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	child, overlay := filepath.Join(dir, "dlnode-card"), filepath.Join(dir, "overlay.json")
	if err := b.compile(child, "./cmd/dlnode-card"); err != nil {
		return err
	}
	if err := compress(child); err != nil {
		return err
	}
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.FromSlash(placeholder): child}})
	if err != nil {
		return err
	}
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		return err
	}
	return b.compile(out, "-overlay", overlay, "./cmd/dlnode")
}

// compile runs go build with further arguments, of which the last is the package.
func (b builder) compile(out string, args ...string) error {
	system, arch, ok := strings.Cut(b.platform, "/")
	if !ok {
		return fmt.Errorf("-platform: %q is not allowed (want GOOS/GOARCH)", b.platform)
	}
	cmd := exec.Command("go", slices.Concat([]string{"build", "-o", out}, b.flags, args)...)
	cmd.Env = append(cmd.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("building %s: %w", args[len(args)-1], err)
	}
	return nil
}

// compress replaces the content of a file by its gzip form.
func compress(path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write(content)
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	return os.WriteFile(path, packed.Bytes(), 0o600)
}
