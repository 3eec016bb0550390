// Package harness has what all benchmarks share: the form of a subcommand, a directory for their files, and the program dlnode.
//
// A benchmark prints no result. It returns a value, which Command.Main prints as tables or stores as JSON, and from which the command
// results builds the tables of the manual.
package harness

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/bench/internal/table"
)

// Result is what a benchmark has measured. It must survive a round trip through JSON, and its zero value has no rows.
type Result interface{ Tables() []*table.Table }

// None is the result of a command that has no tables.
type None struct{}

// Tables returns nil.
func (None) Tables() []*table.Table { return nil }

// Measure runs a benchmark. With an error it may return what it had measured before.
type Measure[R Result] func(context.Context, *Env) (R, error)

// Command is a subcommand whose result has type R.
type Command[R Result] struct {
	Name    string
	Args    string // arguments after the flags, such as "JOB"; "": none
	Summary string
	Flags   func(*flag.FlagSet) Measure[R] // defines the flags, and returns the benchmark that reads them
}

// Describe returns the name and the summary.
func (c Command[R]) Describe() (name, summary string) { return c.Name, c.Summary }

// Main runs the command with its arguments, and prints its tables.
func (c Command[R]) Main(ctx context.Context, args []string) error {
	flags, env := flag.NewFlagSet(c.Name, flag.ExitOnError), &Env{}
	flags.Usage = func() {
		fmt.Fprintf(flags.Output(), "%s: %s\n\nusage: bench %[1]s [flags] %[3]s\n", c.Name, c.Summary, c.Args)
		flags.PrintDefaults()
	}
	measure := c.Flags(flags)
	flags.StringVar(&env.Dir, "keep", "", "`directory` that keeps the logs and other files (default a temporary one)")
	file := flags.String("json", "", "also write the result to this `file`")
	if err := flags.Parse(args); err != nil {
		return err
	}
	env.Args = flags.Args()
	if want := len(strings.Fields(c.Args)); len(env.Args) != want {
		return fmt.Errorf("got %d arguments after the flags, want %d; see -help", len(env.Args), want)
	}
	var result R
	err := env.with(func() (err error) {
		result, err = measure(ctx, env)
		return err
	})
	for _, t := range result.Tables() {
		fmt.Print(t)
	}
	if err != nil || *file == "" {
		return err
	}
	text, err := json.Marshal(result)
	if err != nil {
		return err
	}
	if err := os.WriteFile(*file+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(*file+".new", *file)
}

// List defines a flag whose values are separated by commas. It panics if the default is invalid.
func List[T any](flags *flag.FlagSet, list *[]T, name, value, usage string, parse func(string) (T, error)) {
	set := func(text string) error {
		*list = nil
		for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
			v, err := parse(word)
			if err != nil {
				return err
			}
			*list = append(*list, v)
		}
		return nil
	}
	if err := set(value); err != nil {
		panic(fmt.Sprintf("harness: default of -%s: %v", name, err))
	}
	flags.Func(name, usage, set)
	flags.Lookup(name).DefValue = value
}

// Word is the parser of List for any text.
func Word(word string) (string, error) { return word, nil }

// OneOf returns a parser of List for some words.
func OneOf(allowed ...string) func(string) (string, error) {
	return func(word string) (string, error) {
		if !slices.Contains(allowed, word) {
			return "", fmt.Errorf("%q is not one of %s", word, strings.Join(allowed, ", "))
		}
		return word, nil
	}
}

// Positive is the parser of List for positive integers.
func Positive(word string) (int, error) {
	n, err := strconv.Atoi(word)
	if err != nil || n < 1 {
		return 0, errors.New("want a positive integer")
	}
	return n, nil
}

// Count defines a flag for a positive integer.
func Count(flags *flag.FlagSet, n *int, name string, value int, usage string) {
	*n = value
	flags.Func(name, usage, func(word string) (err error) {
		*n, err = Positive(word)
		return err
	})
	flags.Lookup(name).DefValue = strconv.Itoa(value)
}

// Pattern defines a flag for a regular expression, which by default matches everything.
func Pattern(flags *flag.FlagSet, name, usage string) *regexp.Regexp {
	re := new(regexp.Regexp)
	flags.TextVar(re, name, regexp.MustCompile(""), usage)
	return re
}
