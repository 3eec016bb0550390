package main

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// zsh is the shell of macOS. These tests find what it reads differently from a script of sh when a user pastes it.

func TestTheCommandsOfAllPagesCanBePastedIntoZsh(t *testing.T) {
	t.Parallel()
	commands := 0
	check(t, fs.WalkDir(os.DirFS(checkout), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := path != "." && strings.HasPrefix(d.Name(), ".")
		if d.IsDir() && (hidden || slices.Contains([]string{"testdata", "bin", "dist", "runs"}, d.Name())) {
			return fs.SkipDir
		}
		if strings.HasSuffix(path, ".md") {
			commands += checkPasted(t, path, readCheckout(t, path), "    ")
		}
		return nil
	}))
	if commands < 100 {
		t.Errorf("only %d commands were found", commands)
	}
}

func TestTheCommandsOfTheHelpCanBePastedIntoZsh(t *testing.T) {
	t.Parallel()
	for rest := []*cobra.Command{newRootCommand(quietMain())}; len(rest) > 0; rest = rest[1:] {
		c := rest[0]
		checkPasted(t, c.CommandPath()+" --help", c.Long+"\n\n"+c.Example, "  ")
		rest = append(rest, c.Commands()...)
	}
}

func TestWhatZshMisreadsIsFound(t *testing.T) {
	t.Parallel()
	for page, rejected := range map[string]bool{
		"    dlnode eval run # the loss":                true,
		"    # on a host\n    dlnode eval run":          true,
		"    dlnode eval \\\n      --on a # other data": true,
		"    $ sudo A=1 dlnode eval run # the loss":     true,
		"```sh\nfrobnicate # now\n```":                  true,
		"    pip install dlnode[plot]":                  true,
		"    dlnode join [fd00::1]:7946":                true,
		"    curl http://host/status?full":              true,
		"    dlnode init --data=*.csv":                  true,
		"    dlnode generate run --chat \"Hi!\"":        true,
		"    dlnode init =a":                            true,
		"    dlnode generate run --chat 'Hi!you? # [1]": false,
		"    dlnode generate run --chat \"Why? # [1]\"": false,
		"    curl http://host/#token a\\?":              false,
		"    cp deploy/*.yaml .":                        false,
		"    $ dlnode status\n    ranks [0, 2) # wrong": false,
		"```yaml\nmodel:\n    make: 1 # a field\n```":   false,
	} {
		found := slices.ContainsFunc(commandLines(page, "    "), func(l string) bool { return zshProblem(l) != "" })
		if found != rejected {
			t.Errorf("%q: rejected %v, want %v", page, found, rejected)
		}
	}
}

// checkPasted checks the commands of a text, and returns their number.
func checkPasted(t *testing.T, name, text, indent string) int {
	t.Helper()
	lines := commandLines(text, indent)
	for _, line := range lines {
		if problem := zshProblem(line); problem != "" {
			t.Errorf("%s: in interactive zsh, %s:\n\t%s", name, problem, line)
		}
	}
	return len(lines)
}

// commandStart matches the lines of a block without a language that are commands, and not their output.
var commandStart = regexp.MustCompile(`^(# |\$ |\(|[A-Z_]+=|\S+\.sh\b|(` +
	`apt|brew|cd|cp|curl|dlnode|docker|echo|export|git|go|kubectl|llama-\w+|loginctl|make|mkdir|ollama|pip|` +
	`prometheus|python3?|sbatch|scp|srun|ssh|sudo|systemctl|tar|tensorboard|uv) )`)

// commandLines returns the commands in the fenced and indented blocks of a text, with continued lines joined.
func commandLines(text, indent string) (commands []string) {
	fenced, language := false, ""
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		trimmed := strings.TrimSpace(line)
		if info, ok := strings.CutPrefix(trimmed, "```"); ok {
			fenced, language = !fenced, info
			continue
		}
		shell := language == "sh" || language == "bash"
		unlabeled := language == "" && (fenced || strings.HasPrefix(line, indent))
		prompted := fenced && strings.HasPrefix(trimmed, "$ ")
		if shell || prompted || unlabeled && commandStart.MatchString(trimmed) {
			commands = append(commands, strings.TrimPrefix(trimmed, "$ "))
		}
	}
	return commands
}

var (
	quotedText    = regexp.MustCompile(`\\.|'[^']*('|$)|"(\\.|[^"\\])*"`)
	historyMark   = regexp.MustCompile(`![^\s=]`)
	commentMark   = regexp.MustCompile(`(^|\s)#`)
	globPattern   = regexp.MustCompile(`[^$\s]\[|\[\S|[^$]\?|(=|://)\S*\*`) // a lone * is meant to match files
	leadingEquals = regexp.MustCompile(`\s=\S`)
)

// zshProblem says why interactive zsh would not run a command as it is meant, or returns "".
func zshProblem(command string) string {
	expands := false
	bare := quotedText.ReplaceAllStringFunc(command, func(text string) string {
		expands = expands || text[0] == '"' && historyMark.MatchString(text)
		return "x"
	})
	switch {
	case commentMark.MatchString(bare):
		return "# starts no comment; move the remark into the text"
	case globPattern.MatchString(bare):
		return "a pattern that matches no file is an error; quote the word"
	case expands || historyMark.MatchString(bare):
		return "! recalls an earlier command; use single quotes"
	case leadingEquals.MatchString(bare):
		return "a word that starts with = stands for a program; quote it"
	}
	return ""
}
