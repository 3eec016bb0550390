// Command scaling simulates steps of dlnode among many nodes, and compares the simulation with measurements.
//
//	cd bench
//	go run ./scaling                         # the table of docs/design/scaling.md
//	go run ./scaling -check loopback.json    # beside what 'dlnode bench allreduce --json' has measured
//
// It runs the reducers of package allreduce, those of all ranks, in virtual time: frames take CPU time at both ends,
// the latency of a link, and its rate.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
)

func main() {
	files := flag.String("check", "", "compare with `files` of 'dlnode bench allreduce --json', comma-separated")
	cores := flag.Int("cores", 2, "CPUs of the machine that measured the files, shared by its ranks")
	flag.Parse()
	if err := run(os.Stdout, *files, *cores); err != nil {
		fmt.Fprintln(os.Stderr, "scaling:", err)
		os.Exit(1)
	}
}

func run(out io.Writer, files string, cores int) error {
	switch {
	case flag.NArg() > 0:
		return fmt.Errorf("unexpected arguments %q (want flags only; see -help)", flag.Args())
	case cores < 1:
		return fmt.Errorf("-cores is %d, at least 1 expected", cores)
	case files != "":
		return check(out, strings.Split(files, ","), cores)
	}
	writeSteps(out)
	return nil
}

// span formats seconds with three digits.
func span(s float64) string {
	switch {
	case s < 1e-3:
		return fmt.Sprintf("%.3g µs", s*1e6)
	case s < 1:
		return fmt.Sprintf("%.3g ms", s*1e3)
	}
	return fmt.Sprintf("%.3g s", s)
}
