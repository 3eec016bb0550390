package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/internal/data/digits"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// checkout is the root of the repository.
const checkout = "../.."

// A reader pastes the sh blocks of some pages in order, into one fresh clone.
type reader struct {
	name  string
	pages []string
	ssh   bool // whether the reader has hosts; otherwise commands with --hosts are skipped
}

// TestTheCommandsOfTheFirstPagesWork runs the sh blocks of the pages that a new user pastes from, in a directory that has only the
// examples. Downloads have small stand-ins, and machines are processes on the loopback interface.
func TestTheCommandsOfTheFirstPagesWork(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir := t.TempDir()
	readers := []reader{
		{name: "with-ssh", pages: []string{"README.md", "docs/guides/hosts.md"}, ssh: true},
		{name: "without-ssh", pages: []string{"README.md", "docs/guides/three-machines.md"}},
		{name: "getting-started", pages: []string{"docs/guides/getting-started.md"}},
	}
	for _, r := range readers {
		writeFile(t, dir, r.name+".txtar", r.script(t))
	}
	testscript.Run(t, testscript.Params{Dir: dir, Setup: isolate, Cmds: map[string]func(*testscript.TestScript, bool, []string){
		"clone": func(ts *testscript.TestScript, _ bool, _ []string) { cloneWithStandIns(ts) },
		"ssh":   func(ts *testscript.TestScript, _ bool, _ []string) { standInSSH(ts) },
		"port":  func(ts *testscript.TestScript, _ bool, args []string) { port(ts, args) },
	}})
}

var (
	shellBlock      = regexp.MustCompile("(?s)```sh\n(.*?)```")
	indentedCommand = regexp.MustCompile(`(?m)^ {4,}(\$ )?(dlnode|make|ollama) .*`)
	expectFlag      = regexp.MustCompile(`--expect (\d+)`)
)

// script translates the commands of the reader's pages to a test script.
func (r reader) script(t *testing.T) string {
	const loopback = " --threads 1 --bind 127.0.0.1:0"
	var commands []string
	for _, page := range r.pages {
		commands = append(commands, commandsOfPage(t, page)...)
	}
	script, machines := []string{"clone", "[unix] ssh"}, 0
	for n, command := range commands {
		switch words := strings.Fields(command); {
		case command == "export PATH=$PWD/bin:$PATH": // scripts have dlnode on their PATH
		case words[0] == "make":
			if !strings.Contains(readCheckout(t, "Makefile"), "\n"+words[1]+":") {
				t.Errorf("%s: no such target", command)
			}
		case words[0] == "ollama": // is not installed, so only its input file is checked
			if _, file, ok := strings.Cut(command, " -f "); ok {
				script = append(script, "exists "+file)
			}
		case slices.Contains(words, "--hosts"):
			if r.ssh {
				script = append(script, "[unix] exec "+command+loopback, "[unix] stderr 'Scores on'")
			}
		case slices.Contains(words, "--listen"):
			if n+1 == len(commands) || !strings.HasPrefix(commands[n+1], "dlnode join ") {
				t.Errorf("%q is not tested: follow it with an sh block that joins it", command)
			}
			machines = expectedMachines(t, command)
			listen := fmt.Sprintf("exec %s%s --grpc 127.0.0.1:$PORT --expect %d --expect-for 2m &", command, loopback, machines)
			script = append(script, "port PORT", listen)
		case words[1] == "join":
			join := "exec " + strings.Replace(command, "10.0.0.1", "127.0.0.1:$PORT", 1) + loopback + " --grpc 127.0.0.1:0"
			for i := 1; i < machines; i++ {
				script = append(script, fmt.Sprintf("%s --name machine-%d --dir machine-%[2]d-%d &", join, i, n))
			}
			script = append(script, "wait", fmt.Sprintf("stderr '%d nodes .* start with step 0'", machines))
		default:
			script = append(script, "exec "+command)
		}
	}
	return strings.Join(script, "\n") + "\n"
}

// expectedMachines returns the value of --expect in a command, or 2 without that flag: a run on stand-ins would end before a
// second machine has joined.
func expectedMachines(t *testing.T, command string) int {
	flag := expectFlag.FindStringSubmatch(command)
	if flag == nil {
		return 2
	}
	machines, err := strconv.Atoi(flag[1])
	check(t, err)
	return machines
}

// commandsOfPage returns the commands in the sh blocks of a page, with the quotes of test scripts.
func commandsOfPage(t *testing.T, page string) (commands []string) {
	text := readCheckout(t, page)
	if command := indentedCommand.FindString(text); command != "" {
		t.Errorf("%s: %q is not tested: put it in an sh block", page, command)
	}
	for _, block := range shellBlock.FindAllStringSubmatch(text, -1) {
		for line := range strings.Lines(strings.NewReplacer("\\\n", "", `"`, "'").Replace(block[1])) {
			if command := strings.TrimSpace(line); command != "" {
				commands = append(commands, command)
			}
		}
	}
	if len(commands) == 0 {
		t.Fatalf("%s has no commands", page)
	}
	return commands
}

func readCheckout(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(checkout, name))
	check(t, err)
	return string(text)
}

// cloneWithStandIns copies the examples, and replaces the language model by a tiny one and MNIST by a few synthetic digits.
func cloneWithStandIns(ts *testscript.TestScript) {
	ts.Check(os.CopyFS(ts.MkAbs("examples"), os.DirFS(filepath.Join(checkout, "examples"))))
	ts.Setenv("DLNODE_SECRET", "0123456789abcdef0123456789abcdef")

	const base = "HuggingFaceTB/SmolLM2-135M-Instruct" // a directory takes precedence over the Hub
	const template = "{% for m in messages %}{{ m.content + eos_token }}{% endfor %}"
	copyModel(ts, []string{"llama", base})
	ts.Check(writeInPlace(ts.MkAbs(base+"/chat_template.jinja"), []byte(template)))
	config := base + "/config.json"
	replace(ts, []string{config, `"max_position_embeddings": 48`, `"max_position_embeddings": 192`, config}) // its tokens are letters

	f, err := digits.Write(ts.MkAbs("."), 300, 20)
	ts.Check(err)
	data := fmt.Sprintf("data: {idx: {train_images: %q, train_labels: %q, test_images: %q, test_labels: %q, classes: %d}}",
		f.TrainImages, f.TrainLabels, f.TestImages, f.TestLabels, f.Classes)
	for _, job := range []string{"examples/mnist-mlp.yaml", "examples/cluster/mnist-cnn.yaml"} {
		replace(ts, []string{job, "data: mnist", data, job})
	}
	const cnn = "examples/cluster/mnist-cnn.yaml"
	replace(ts, []string{cnn, "epochs: 12", "epochs: 1", cnn})
}

// standInSSH makes ssh run its command on this machine, with one home directory for all hosts, as on NFS.
func standInSSH(ts *testscript.TestScript) {
	dir := ts.MkAbs("hosts")
	ts.Check(os.Mkdir(dir, 0o700))
	ts.Check(os.WriteFile(filepath.Join(dir, "ssh"), []byte("#!/bin/sh\nfor last; do :; done\nPATH=/usr/bin:/bin HOME=${0%/*} exec sh -c \"$last\"\n"), 0o700))
	ts.Setenv("PATH", dir+string(os.PathListSeparator)+ts.Getenv("PATH"))
}
