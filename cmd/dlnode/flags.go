package main

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/sys/cores"
)

// addDataFlags adds --data and --data-cache to a command. If peers is not empty, the command accepts --data peers, and
// peers is its help text.
func addDataFlags(c *cobra.Command, to *runner.DataSource, peers string) {
	if peers != "" {
		peers = ", or \"peers\": " + peers
	}
	fl := c.Flags()
	fl.StringVar(&to.From, "data", "", "data `source` that overrides the job's: a directory, URL or s3:// URL written by 'dlnode data pack'"+peers)
	fl.Var((*size)(&to.CacheBytes), "data-cache", "size limit of the run directory's cache of remote data and "+
		"of a table that is read in place, such as 2GiB (default 16GiB from peers, otherwise what the disk allows)")
}

// addAllReduceFlag adds --all-reduce to a command that starts nodes.
func addAllReduceFlag(c *cobra.Command, to *allreduce.Algorithm) {
	const usage = "`schedule` of the all-reduce: auto, ring, direct, exchange, binomial or two-level; " +
		"auto is the ring unless another is predicted to be a tenth faster, and all give the same model"
	c.Flags().Var((*schedule)(to), "all-reduce", usage)
}

// withThreads adds --threads to a command that computes with a trained model. Loading and inference use as many threads
// as the runtime has.
func withThreads(c *cobra.Command) *cobra.Command {
	threads := c.Flags().Int("threads", 0, "`number` of compute threads (default the number of physical cores)")
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := invalid(checkCount("--threads", *threads, "the default")); err != nil {
			return err
		}
		before := runtime.GOMAXPROCS(min(cmp.Or(*threads, cores.Threads()), cores.CPUs()))
		defer runtime.GOMAXPROCS(before)
		return run(c, args)
	}
	return c
}

// schedule is an algorithm of the all-reduce as a flag.
type schedule allreduce.Algorithm

// Set implements pflag.Value.
func (s *schedule) Set(name string) error {
	a, err := allreduce.ParseAlgorithm(name)
	*s = schedule(a)
	return err
}

// String implements pflag.Value.
func (s *schedule) String() string { return allreduce.Algorithm(*s).String() }

// Type implements pflag.Value.
func (s *schedule) Type() string { return "schedule" }

// size is a number of bytes as a flag: "500MB", "2GiB".
type size int64

var sizeUnits = []struct {
	name  string
	bytes float64
}{
	{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"TiB", 1 << 40},
	{"kB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"TB", 1e12}, {"B", 1}, {"", 1},
}

// Set implements pflag.Value.
func (s *size) Set(text string) error {
	for _, u := range sizeUnits {
		number, ok := strings.CutSuffix(text, u.name)
		if !ok {
			continue
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		if err != nil || !(n*u.bytes >= 1 && n*u.bytes < math.MaxInt64) {
			break
		}
		*s = size(n * u.bytes)
		return nil
	}
	return fmt.Errorf("%q is not allowed (want a number and a unit, such as 500MB or 2GiB)", text)
}

// String implements pflag.Value.
func (s *size) String() string {
	if *s == 0 {
		return ""
	}
	return strconv.FormatInt(int64(*s), 10) + "B"
}

// Type implements pflag.Value.
func (s *size) Type() string { return "size" }

// funcFlag is a pflag.Value that passes each value of a flag to set. kind names the type of the values.
type funcFlag struct {
	kind string
	set  func(text string) error
}

func (f funcFlag) Set(text string) error { return f.set(text) }
func (f funcFlag) String() string        { return "" }
func (f funcFlag) Type() string          { return f.kind }

// addEncodingFlag adds the flag of commands that read texts without a job. It is called like the field of jobs.
func addEncodingFlag(c *cobra.Command, encoding *string) {
	set := func(name string) error {
		*encoding = name
		_, err := charset.Lookup(name)
		return err
	}
	c.Flags().Var(funcFlag{"name", set}, "encoding", "`name` of the text encoding if it is not Unicode, such as windows-1252 or shift_jis (default detected)")
}

// addDateOrderFlag adds the flag of commands that read tables without a job. It is called like the field of jobs.
func addDateOrderFlag(c *cobra.Command, order *string) {
	set := func(text string) error {
		if text != "day" && text != "month" {
			return errors.New("want day or month")
		}
		*order = text
		return nil
	}
	const help = "`part` that comes first in dates such as 07/01/2024: day or month (default detected)"
	c.Flags().Var(funcFlag{"string", set}, "date-order", help)
}

// suggestEncoding adds a hint about --encoding to the error of a text whose encoding can't be detected.
func suggestEncoding(err error) error {
	if errors.Is(err, charset.ErrUnknown) {
		err = fmt.Errorf("%w\nFor this command, use the flag, for example: --encoding shift_jis", err)
	}
	return err
}

// checkCount checks a flag whose value 0 stands for a default, which zero describes.
func checkCount(flag string, n int, zero string) error {
	return field.Check(n >= 0, flag, n, "at least 1, or 0 for %s", zero)
}

// commandLine returns the command with the flags that were given, except those named in but.
func commandLine(c *cobra.Command, arg string, but ...string) advice.Command {
	return advice.Dlnode(pathOf(c)).With(givenFlags(c, but...)...).Arg(arg)
}

// command returns the command line of this process.
func (m *Main) command() advice.Command { return advice.Program("dlnode", m.args...) }

// givenFlags returns the flags that the command was given, as arguments, without those whose names are in but.
func givenFlags(c *cobra.Command, but ...string) (args []string) {
	c.Flags().Visit(func(f *pflag.Flag) {
		if !slices.Contains(but, f.Name) {
			args = append(args, "--"+f.Name+"="+flagText(f))
		}
	})
	return args
}

// acceptLines lets a flag with a comma-separated list also take one item on each line, as in --hosts "$(cat hosts)".
// pflag would drop all lines but the first.
func acceptLines(f *pflag.Flag) {
	if list, ok := f.Value.(listValue); ok && list.Type() == "stringSlice" {
		f.Value = lineList{list}
		if f.DefValue == "[]" { // pflag knows the empty default only of its own types
			f.DefValue = ""
		}
	}
}

type listValue interface {
	pflag.Value
	pflag.SliceValue
}

// A lineList joins the lines of its value, each of which is a record of CSV.
type lineList struct{ listValue }

func (l lineList) Set(text string) error {
	r := csv.NewReader(strings.NewReader(text))
	r.FieldsPerRecord = -1
	lines, err := r.ReadAll()
	if err != nil || len(lines) < 2 {
		return cmp.Or(err, l.listValue.Set(text))
	}
	var joined strings.Builder
	if err := csv.NewWriter(&joined).WriteAll([][]string{slices.Concat(lines...)}); err != nil {
		return err
	}
	return l.listValue.Set(joined.String())
}

// flagText returns the value of a flag as it can be given again.
func flagText(f *pflag.Flag) string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return strings.Join(list.GetSlice(), ",")
	}
	return f.Value.String()
}
