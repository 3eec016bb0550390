//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/proc"
	"github.com/dlnode/dlnode/train/report"
)

// result is one row of the table. cpu, messages and bytes are those of the mean node in one update. Messages are counted as write
// calls, which includes those for the journal and for flow control.
type result struct {
	form, update, cpu, pause time.Duration
	messages, bytes          float64
	lost                     int
	hash                     string
}

// measure trains the job on n nodes.
func measure(ctx context.Context, program, job, dir string, n int) (r result, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	net, err := proc.NewNamespaces(n)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, net.Close()) }()
	began := time.Now()
	nodes, err := start(net, program, job, dir, n)
	defer func() {
		for _, p := range nodes {
			_, killErr := p.Kill()
			err = errors.Join(err, killErr)
			<-p.Done()
		}
	}()
	if err != nil {
		return r, err
	}
	var victims []string
	var killed time.Time
	if n > 1 {
		if err := r.sample(ctx, nodes); err != nil {
			return r, err
		}
		killed = time.Now()
		for i := 0; i < n; i += 4 { // the coordinator is one of them
			if _, err := nodes[i].Kill(); err != nil {
				return r, err
			}
			victims = append(victims, nodes[i].ID)
		}
	}
	var names []string
	for _, p := range nodes {
		if names = append(names, p.ID); slices.Contains(victims, p.ID) {
			continue
		}
		if err := p.Await(ctx, func(o proc.Output) bool { return o.Result != nil }); err != nil {
			return r, err
		}
		hash := p.Output().Result.ModelSHA256
		if hash == "" || r.hash != "" && hash != r.hash {
			return r, fmt.Errorf("%s has the model %q, the nodes before it have %q", p.ID, hash, r.hash)
		}
		r.hash = hash
	}
	journals, _, err := proc.ReadJournals(dir, names)
	if r.read(journals, n, began, killed, victims); err == nil && n > 1 && r.pause == 0 {
		err = errors.New("the run ended before the nodes were killed")
	}
	return r, err
}

// start starts the nodes with a low priority, so that this process sees their progress in time.
func start(net *proc.Namespaces, program, job, dir string, n int) (nodes []*proc.Process, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	for i := range n {
		name := fmt.Sprintf("node-%03d", i+1)
		argv := append(net.Exec(i), "nice", program, "run", job, "--name", name, "--dir", filepath.Join(dir, name), "--bind", net.IP(i)+":7946",
			"--expect", strconv.Itoa(n), "--expect-for", "2m", "--threads", "1", "--no-standby", "--events", "--supervised")
		if i > 0 {
			argv = append(argv, "--join", net.IP(0)+":7946")
		}
		p, err := proc.Start(name, proc.Command{Argv: argv, Env: []string{"DLNODE_SECRET=a secret for this benchmark only"}, Log: filepath.Join(dir, name+".log")})
		if err != nil {
			return nodes, err
		}
		nodes = append(nodes, p)
	}
	return nodes, nil
}

// sample measures the costs of the updates from a quarter to a half of the run.
func (r *result) sample(ctx context.Context, nodes []*proc.Process) error {
	var at [2]usage
	var version [2]uint64
	var when [2]time.Time
	for i, part := range [...]uint64{4, 2} {
		err := nodes[1].Await(ctx, func(o proc.Output) bool {
			version[i] = o.Progress.Transition
			return o.Progress.World == len(nodes) && o.Progress.Step > o.Progress.Steps/part && (i == 0 || version[1] > version[0])
		})
		if err != nil {
			return err
		}
		when[i] = time.Now()
		for _, p := range nodes {
			if err := at[i].add(p.PID()); err != nil {
				return err
			}
		}
	}
	updates := float64(version[1] - version[0])
	each := updates * float64(len(nodes))
	r.update = time.Duration(float64(when[1].Sub(when[0])) / updates)
	r.cpu = time.Duration((at[1].nanos - at[0].nanos) / each)
	r.messages, r.bytes = (at[1].writes-at[0].writes)/each, (at[1].bytes-at[0].bytes)/each
	return nil
}

// usage is what processes have used: CPU time, and the system calls and bytes with which they have written to sockets and files.
type usage struct{ nanos, writes, bytes float64 }

func (u *usage) add(pid int) error {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	for _, path := range threads {
		err = errors.Join(err, addField(&u.nanos, path, "", 0))
	}
	return errors.Join(err,
		addField(&u.writes, fmt.Sprintf("/proc/%d/io", pid), "syscw:", 0), addField(&u.bytes, fmt.Sprintf("/proc/%d/net/dev", pid), "eth0:", 8))
}

// addField adds the number that follows a label in a file, after skipping some.
func addField(sum *float64, path, label string, skip int) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	_, rest, found := strings.Cut(string(text), label)
	if !found {
		return fmt.Errorf("%s has no field %s", path, label)
	}
	x, err := strconv.ParseFloat(strings.Fields(rest)[skip], 64)
	*sum += x
	return err
}

// read takes the remaining figures from the journals.
func (r *result) read(journals []proc.Incarnation, n int, began, killed time.Time, victims []string) {
	var healthy []string
	for _, j := range journals {
		for _, rec := range j.Records {
			switch {
			case rec.T == "step" && rec.World == n && (r.form == 0 || rec.Time.Sub(began) < r.form):
				r.form = rec.Time.Sub(began)
			case rec.T == "step" && rec.World < n && rec.Time.After(killed) && (r.pause == 0 || rec.Time.Sub(killed) < r.pause):
				r.pause = rec.Time.Sub(killed)
			case rec.EventKind() == report.EventLost:
				for name := range strings.SplitSeq(rec.About, ", ") {
					if rec.Time.Before(killed) || name != "the ring" && !slices.Contains(victims, name) {
						healthy = append(healthy, name)
					}
				}
			}
		}
	}
	slices.Sort(healthy)
	r.lost = len(slices.Compact(healthy))
}
