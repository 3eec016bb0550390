// Command exactness measures what exact sums cost: it compares steps of package train with
// steps of the same code with plain float32 sums, whose result depends on the number of nodes.
//
//	cd bench && go run ./exactness -processes 2 [-rows REGEXP] [-rounds N] ...
//	sudo NODES=2 RUN='go run ./exactness' netns.sh 1gbit -processes 2    # over links of 1 Gbit/s
//
// dlnode has no such mode. The plain program is built from dlnode's sources with some lines
// replaced (go build -overlay): gradients are added, sent and divided in float32, without
// grids, exponents and check sums of integers. Everything else is unchanged, including the
// digests of the state. Both programs choose the same schedule of the all-reduce. If a text
// that is to be replaced is no longer in the sources, the command fails and names it.
//
// All other flags are those of ../training, which measures.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "exactness:", err)
		os.Exit(1)
	}
}

func run(args []string) (err error) {
	dir, err := os.MkdirTemp("", "bench-exactness-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	overlay, err := writeOverlay(dir)
	if err != nil {
		return err
	}
	exact, plain := filepath.Join(dir, "exact"), filepath.Join(dir, "plain")
	if err := build(exact); err != nil {
		return err
	}
	if err := build(plain, "-overlay", overlay); err != nil {
		return err
	}
	if places := os.Getenv("PLACES"); places != "" { // of netns.sh
		args = append([]string{"-places", places}, args...)
	}
	cmd := exec.Command(exact, append([]string{"-plain", plain, "-python", ""}, args...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// writeOverlay writes changed copies of the sources and the overlay file for the go command,
// and returns the path of the latter.
func writeOverlay(dir string) (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/dlnode/dlnode").Output()
	if err != nil {
		return "", fmt.Errorf("finding dlnode's sources (run it within the module bench): %w", err)
	}
	source := strings.TrimSpace(string(out))
	text := map[string]string{}
	for _, c := range changes {
		if _, ok := text[c.file]; !ok {
			b, err := os.ReadFile(filepath.Join(source, c.file))
			if err != nil {
				return "", err
			}
			text[c.file] = string(b)
		}
		if c.from == whole {
			text[c.file] = c.to
			continue
		}
		if !strings.Contains(text[c.file], c.from) {
			return "", fmt.Errorf("%s no longer contains %q: update the list of changes in bench/exactness/changes.go", c.file, c.from)
		}
		text[c.file] = strings.ReplaceAll(text[c.file], c.from, c.to)
	}
	var overlay struct{ Replace map[string]string }
	overlay.Replace = map[string]string{}
	for file, t := range text {
		changed := filepath.Join(dir, strings.ReplaceAll(file, "/", "-"))
		if err := os.WriteFile(changed, []byte(t), 0o644); err != nil {
			return "", err
		}
		overlay.Replace[filepath.Join(source, file)] = changed
	}
	b, err := json.Marshal(overlay)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, b, 0o644)
}

// build builds the program of ../training.
func build(program string, flags ...string) error {
	args := append([]string{"build", "-o", program}, flags...)
	cmd := exec.Command("go", append(args, "github.com/dlnode/dlnode/bench/training")...)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	return cmd.Run()
}
