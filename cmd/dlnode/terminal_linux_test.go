package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// terminalColumns is the width of the pseudo-terminal.
const terminalColumns = 80

// onTerminal runs a shell command in dir with its output on a pseudo-terminal, and returns that output.
func onTerminal(t *testing.T, dir, command string) string {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("no pseudo-terminal: %v", err)
	}
	defer master.Close()
	fd := int(master.Fd())
	check(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	check(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: terminalColumns}))
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	check(t, err)
	tty, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	c := exec.Command("/bin/sh", "-c", command)
	c.Dir, c.Stdout, c.Stderr = dir, tty, tty
	c.Env = append(os.Environ(), "TERM=xterm", "NO_COLOR=", "GORACE=atexit_sleep_ms=0", "DLNODE_DATA="+filepath.Join(dir, "cache"))
	check(t, c.Start())
	tty.Close()
	out, _ := io.ReadAll(master) // ends with EIO when the command has exited
	_ = c.Wait()                 // some commands are meant to fail
	return strings.ReplaceAll(string(out), "\r\n", "\n")
}

// controls matches control sequences, and progress lines that were overwritten.
var controls = regexp.MustCompile(`[^\n]*\r|\x1b\[[0-9;]*[mK]`)

func TestTerminalOutput(t *testing.T) {
	const rest = "loss: sparse_categorical_crossentropy\noptimizer: sgd\nepochs: 2\nbatch: {global: 24, microbatch: 8}\n"
	files := map[string]string{
		"table.csv": "x,y\n" + strings.Repeat("1,a\n2,b\n", 16),
		"job.yaml":  "data: {csv: {path: table.csv, target: y}}\nmodel: [{dense: {units: 2, activation: softmax}}]\n" + rest,
		"text.txt":  strings.Repeat("abc\n", 100),
		"lm.yaml": "data: {corpus: {path: text.txt, sequence_length: 4}}\n" +
			"model: [{embedding: {input_dim: 4, output_dim: 4}}, {dense: {units: 4, activation: softmax}}]\n" + rest,
	}
	const (
		trained = `(?s)\x1b\[33mwarning: few steps.*\nepoch 2/2 .*\nfinished at step \d+ after .*\nmodel SHA-256  \w{64}\n`
		predict = `.*\nThe model is saved in my run\. To run inference:\n  dlnode predict 'my run' FILE\.\.\.\n$`
		color   = `\x1b\[[0-9;]*m`
		records = `level=WARN msg="few steps`
	)
	for _, c := range []struct{ name, command, want, unwanted string }{
		{"launch", "dlnode launch -n 1 --dir 'my run' job.yaml", trained + predict, "level="},
		{"run", "dlnode run --dir 'my run' job.yaml", trained + predict, "level="},
		{"language model", `dlnode run --dir "it's" lm.yaml`, `\n  dlnode generate 'it'\\''s'\n$`, "predict"},
		{"NO_COLOR", "NO_COLOR=1 dlnode run job.yaml", `\nwarning: few steps`, color},
		{"dumb", "TERM=dumb dlnode run job.yaml", records, `\x1b`},
		{"log format", "dlnode run --log-format text job.yaml", records, color + "|dlnode predict"},
		{"events", "dlnode run --events job.yaml", records, color + "|dlnode predict"},
		{"pipe", "dlnode launch -n 1 job.yaml 2>&1 | cat", `\nwarning: few steps`, `\x1b|dlnode predict`},
		{"error", "dlnode init nothing", `^\x1b\[1;31merror: init: nothing is not a file`, "dlnode:"},
		{"help", "dlnode --help; dlnode run --help", `(?s)^dlnode: fault-tolerant, data-parallel.*\nTrain with several nodes:\n  fetch .*\n  join .*\n  launch `, `\x1b`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			for name, text := range files {
				check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
			}
			out := onTerminal(t, dir, c.command)
			shown := regexp.MustCompile(`[^\n]*\r(\x1b\[K)?`).ReplaceAllString(out, "")
			t.Log("\n" + shown)
			if !regexp.MustCompile(c.want).MatchString(shown) || regexp.MustCompile(c.unwanted).MatchString(out) {
				t.Errorf("the output must match %q and must not match %q", c.want, c.unwanted)
			}
			if c.want == records || c.name == "pipe" {
				return // not wrapped
			}
			for line := range strings.SplitSeq(controls.ReplaceAllString(out, ""), "\n") {
				if len([]rune(line)) > terminalColumns && len(strings.Fields(line)) > 2 {
					t.Errorf("line is not wrapped: %q", line)
				}
			}
		})
	}
}
