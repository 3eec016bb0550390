package main

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/cmd/dlnode/internal/bench"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/cell"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
)

// These tests keep what scripts and other programs rely on: the commands, their flags, the fields
// of their JSON, and the exit codes. The lists in testdata/released hold what releases have
// offered, and what has been added since. A test fails until -update has added a new name to its
// list. No test removes a line from a list: only a name that the user docs do not show may go.

// checkReleased compares a list of testdata/released with what the program offers now.
func checkReleased(t *testing.T, name string, offered []string) {
	t.Helper()
	path := filepath.Join("testdata", "released", name)
	b, err := os.ReadFile(path)
	if err != nil && !*update {
		t.Fatal(err)
	}
	released := strings.Split(strings.TrimSpace(string(b)), "\n")
	for _, line := range released {
		if line != "" && !slices.Contains(offered, line) {
			t.Errorf("%s: released, and no longer offered: %s", path, line)
		}
	}
	if !*update {
		for _, line := range offered {
			if !slices.Contains(released, line) {
				t.Errorf("%s lacks a line; to add it, run %s with -update: %s", path, t.Name(), line)
			}
		}
		return
	}
	all := slices.Concat(released, offered)
	slices.Sort(all)
	all = slices.DeleteFunc(slices.Compact(all), func(line string) bool { return line == "" })
	check(t, os.WriteFile(path, []byte(strings.Join(all, "\n")+"\n"), 0o644))
}

// Each line is a command and one of its flags, with the short form and the type of its value.
func TestReleasedCommandsAndFlagsStay(t *testing.T) {
	t.Parallel()
	var offered []string
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		offered = append(offered, c.CommandPath())
		c.Flags().VisitAll(func(f *pflag.Flag) {
			line := fmt.Sprintf("%s --%s", c.CommandPath(), f.Name)
			if f.Shorthand != "" {
				line += " -" + f.Shorthand
			}
			offered = append(offered, line+" "+f.Value.Type())
		})
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(newRootCommand(quietMain()))
	checkReleased(t, "flags.list", offered)
}

// Each line is an output, the path of a field in it, and the type of its value in JSON. A field
// with a question mark may be absent.
func TestReleasedJSONFieldsStay(t *testing.T) {
	t.Parallel()
	var offered []string
	for name, v := range map[string]any{
		"audit --json":           auditResult{},
		"bench allreduce --json": bench.Report{},
		"bench link --json":      bench.LinkReport{},
		"bench step --json":      bench.StepReport{},
		"checkpoint ls --json":   []checkpointRow{},
		"eval --json":            evaluate.Result{},
		"job eval --json":        jobEvaluation{},
		"job plan --json":        jobPlan{},
		"journal.jsonl":          journal.Record{},
		"nodes.json":             fleet.Roster{},
		"predict --json":         prediction{},
		"replay --json":          replayResult{},
		"run --events":           train.Line{},
		"local runs --json":      []localRun{},
		"status --json":          train.Status{},
		"tune show --json":       searchResult{},
	} {
		for _, field := range jsonFields(reflect.TypeOf(v)) {
			offered = append(offered, name+": "+field)
		}
	}
	checkReleased(t, "json.list", offered)
}

// jsonFields lists the fields that a type has in JSON, each with its type: "nodes[].pid number".
func jsonFields(t reflect.Type) []string {
	kind := ""
	var below []string // fields of the elements or of the struct
	switch {
	case t.Kind() == reflect.Pointer:
		return jsonFields(t.Elem())
	case t == reflect.TypeFor[train.Number](), t == reflect.TypeFor[cell.Real](), t == reflect.TypeFor[outputValue]():
		kind = "number" // or a string: "NaN", "+Inf", "-Inf"
	case t.Implements(reflect.TypeFor[json.Marshaler]()), t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		kind = "string"
	case t == reflect.TypeFor[[]byte]():
		kind = "string" // in base64
	case t.Kind() == reflect.Struct:
		return structFields(t)
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		for _, f := range jsonFields(t.Elem()) {
			below = append(below, "[]"+f)
		}
		return below
	case t.Kind() == reflect.Map:
		for _, f := range jsonFields(t.Elem()) {
			below = append(below, "{}"+f)
		}
		return below
	case t.Kind() == reflect.String:
		kind = "string"
	case t.Kind() == reflect.Bool:
		kind = "boolean"
	default:
		kind = "number"
	}
	return []string{" " + kind}
}

func structFields(t reflect.Type) (all []string) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "-" || !f.IsExported() && !f.Anonymous {
			continue
		}
		if f.Anonymous && name == "" {
			all = append(all, jsonFields(f.Type)...)
			continue
		}
		if name == "" {
			name = f.Name
		}
		if strings.Contains(options, "omit") {
			name += "?"
		}
		if f.Type == reflect.PointerTo(t) {
			all = append(all, "."+name+" like its parent")
			continue
		}
		for _, below := range jsonFields(f.Type) {
			all = append(all, "."+name+below)
		}
	}
	return all
}

// What a supervisor of nodes decides by: whether to start a node again (1) or not (2 to 6).
func TestReleasedExitCodesOfARun(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		code int
	}{
		{errors.New("any other, such as a port that is taken"), 1},
		{&train.ConfigError{Err: errors.New("a flag or field that does not fit")}, 2},
		{exit(codeData, errors.New("data or a checkpoint missing or corrupt")), 3},
		{&train.StrangerError{}, 4},
		{&train.OtherTrajectoryError{}, 4},
		{cluster.ErrSecret, 4},
		{&train.FatalError{Err: errors.New("a loss that is not a number")}, 5},
		{&train.ExpelledError{}, 6},
	} {
		if got := quietMain().fail(fmt.Errorf("wrapped: %w", c.err)); got != c.code {
			t.Errorf("%T: exit code %d, released as %d", c.err, got, c.code)
		}
	}
}
