package main

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// tables lists the speed tables of the page, in its order.
var tables = []struct {
	name    string
	measure func(*runner) table
}{
	{"time-to-score", timeToScore},
	{"peer-steps", peerSteps},
	{"efficiency", efficiency},
	{"two-nodes", func(r *runner) table {
		return firstTable(r.output("two-nodes", "run", "./cluster", "-table", "-links", "100mbit"))
	}},
	{"many-nodes", func(r *runner) table {
		return firstTable(r.output("many-nodes", "run", "./nodes", "-dlnode", r.program()))
	}},
	{"one-process", func(r *runner) table {
		out := r.output("one-process", "run", "./training", "-python", r.python, "-jax", r.python, "-beside", "fit", "-rounds", "1", "-seconds", "3")
		return firstTable(out).without("microbatch", "middle half", "CPUs used", "switches")
	}},
	{"lora", func(r *runner) table {
		return firstTable(r.output("lora", "run", "./lora", "-python", r.python, r.program()))
	}},
	{"memory", func(r *runner) table {
		return firstTable(r.output("memory", "run", "./memory", "-program", r.program()))
	}},
	{"threads", func(r *runner) table {
		return firstTable(r.output("threads", "run", "./training", "-sharing", "2", "-rounds", "1", "-seconds", "3", "-rows", "^(wide|mnist|cats|resnet|char)"))
	}},
	{"all-reduce", func(r *runner) table {
		out := r.output("all-reduce", "run", "./allreduce", "-python", r.python, "-worlds", "2", "-sizes", "64KiB,4MiB,64MiB", "-seconds", "0.3", "-kinds", "train")
		return firstTable(out).without("ranks", "GB/s alg, bus", "train CPU s/GB", "gloo CPU s/GB", "sent")
	}},
	{"recovery", recovery},
}

// example is a job of examples/ and of examples/cluster/, with the median number of steps that each takes to a validation score. These
// are the same on every machine; cluster -until counts them.
type example struct {
	name, score            string
	batch                  int // of one machine
	alone, cluster, totals int // steps of one machine, of eight, and of the whole job of eight
}

var examples = []example{
	{"mnist-cnn", "accuracy 0.989", 32, 2321, 420, 2532},
	{"imdb-lstm", "accuracy 0.86", 32, 625, 225, 1256},
	{"cats-vs-dogs", "accuracy 0.70", 20, 560, 280, 2000},
	{"shakespeare", "loss 1.83", 12, 1200, 400, 400},
}

// scaleModel returns the output of the scale model for the job of eight machines.
func (e example) scaleModel(r *runner, name string, flags ...string) string {
	return r.output(e.name+"-"+name, append(append([]string{"run", "./cluster"}, flags...), "../examples/cluster/"+e.name+".yaml")...)
}

func (e example) onLink(r *runner, rate, latency string) string {
	return e.scaleModel(r, rate, "-updates", "1", "-steps", fmt.Sprint(e.cluster, ",", e.totals), "-link", rate, "-latency", latency)
}

// cells returns the cells after the title of a row of an output.
func (r *runner) cells(output, title string, n int) []string {
	return r.find(output, `\| `+regexp.QuoteMeta(title)+` \|`+strings.Repeat(` ([^|]*) \|`, n))
}

// seconds reads a time such as "3.5 ms".
func (r *runner) seconds(text string) float64 {
	d, err := time.ParseDuration(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		r.fail("%w", err)
	}
	return d.Seconds()
}

// clusterTime returns the seconds that eight machines on 1 Gbit/s take to the score.
func (e example) clusterTime(r *runner) float64 {
	return r.seconds(r.cells(e.onLink(r, "1gbit", "100us"), fmt.Sprint(e.cluster, " steps, computed"), 2)[1])
}

func timeToScore(r *runner) table {
	t := table{{"example, validation score", "one machine: steps", "time", "eight machines: steps", "time", "speedup"}}
	for _, e := range examples {
		out := r.output(e.name+"-alone", "run", "./cluster", "-alone", "-set", fmt.Sprintf("batch: {global: %d}", e.batch), "../examples/"+e.name+".yaml")
		one, eight := float64(e.alone)*r.seconds(r.cells(out, "step, measured", 1)[0]), e.clusterTime(r)
		t = append(t, []string{
			e.name + ", " + e.score, fmt.Sprint(e.alone), fmt.Sprintf("%.1f s", one), fmt.Sprint(e.cluster), fmt.Sprintf("%.1f s", eight), fmt.Sprintf("**%.1f**", one/eight),
		})
	}
	return t
}

// peerSteps has the time of a step for each of PyTorch's methods, and how many of them fit into dlnode's time to the score.
func peerSteps(r *runner) table {
	t := table{{"example", "dlnode", "DDP", "fp16 hook", "PowerSGD", "local SGD", "DiLoCo"}}
	for _, e := range examples {
		ours, out := e.clusterTime(r), e.scaleModel(r, "torch", "-python", r.python)
		cell := func(step float64) string { return fmt.Sprintf("%.1f ms (%.0f)", 1000*step, ours/step) }
		row := []string{e.name, cell(ours / float64(e.cluster))}
		for _, method := range []string{"ddp", "fp16", "powersgd", "local", "diloco"} {
			row = append(row, cell(r.seconds(r.cells(out, method, 1)[0])))
		}
		t = append(t, row)
	}
	return t
}

func efficiency(r *runner) table {
	t := table{{"example, steps", "1 Gbit/s: local step", "end of a round", "efficiency", "100 Mbit/s, 10 ms: end of a round", "efficiency"}}
	for _, e := range examples[:3] {
		row := []string{fmt.Sprint(e.name, ", ", e.totals)}
		for i, out := range []string{e.onLink(r, "1gbit", "100us"), e.onLink(r, "100mbit", "10ms")} {
			for _, text := range r.find(out, `a step takes (.*), and a round adds (.*)\.`)[i:] {
				row = append(row, fmt.Sprintf("%.1f ms", 1000*r.seconds(text)))
			}
			row = append(row, "**"+r.cells(out, fmt.Sprint(e.totals, " steps, computed"), 4)[3]+"**")
		}
		t = append(t, row)
	}
	return t
}

func recovery(r *runner) table {
	out := r.output("kills", "test", "-C", "..", "./e2e", "-count=1", "-v", "-runs", "15", "-run", "^TestNoKillChangesABit$")
	kill := r.find(out, `from a kill until the next step: +p50 (\d+ ms), p99 (\d+ ms).*n = (\d+)`)
	out = r.output("freeze", "test", "-C", "..", "./e2e", "-count=1", "-v", "-run", "^TestAFrozenNodeIsLeftBehindAndJoinsAgain$")
	frozen := r.find(out, `the others completed a step after (\d+ ms)`)
	return table{
		{"fault", "median", "99th percentile", "faults measured"},
		append([]string{"`kill -9` of one or two of three or four processes"}, kill...),
		{"a frozen process (SIGSTOP)", frozen[0], "", "1"},
	}
}
