package main

import (
	"bytes"
	"cmp"
	"context"
	_ "embed" // for the schema
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// statusFlags are the flags of dlnode status.
type statusFlags struct {
	addr   string
	access accessFlags
	json   bool
	schema bool
	events int
}

// statusSchema is the JSON Schema of what status --json prints. A test writes it.
//
//go:embed status.schema.json
var statusSchema []byte

func (m *Main) newStatusCommand() *cobra.Command {
	var f statusFlags
	c := &cobra.Command{
		Use:   "status [RUN | ADDRESS]",
		Short: "Show the state of a run that is in progress",
		Long: "Query a node for the state of its run: progress, members, speedup over one node, a breakdown of\n" +
			"the step time, and recent events. Any node can report all of this.\n\n" +
			"RUN is the run directory of a launch. ADDRESS is the host, or the host:port of --grpc, of a node, as for\n" +
			"'dlnode join'. Without either, query the latest launch in the directory " + runsDir + ".\n\n" +
			"A node with a secret responds only to callers with the same secret. On the node's own machine,\n" +
			"root and the user who runs the node need no secret.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if f.schema {
				_, err := m.Stdout.Write(statusSchema)
				return err
			}
			if f.addr != "" && len(args) > 0 {
				return usage("status: specify either RUN or --addr, not both")
			}
			return m.status(c.Context(), strings.Join(args, ""), f)
		},
	}
	fl := c.Flags()
	fl.StringVar(&f.addr, "addr", "", "`host:port` of a node's gRPC server, which it logs at startup")
	f.access.add(c)
	fl.BoolVar(&f.json, "json", false, "print everything that the node reports, as JSON")
	fl.BoolVar(&f.schema, "schema", false, "print the JSON Schema of the output of --json, without querying a node")
	fl.IntVar(&f.events, "events", 10, "`number` of events to print")
	return c
}

func (m *Main) status(ctx context.Context, run string, f statusFlags) error {
	if addr, ok := asNodeAddress(ctx, run); ok {
		f.addr = addr
		f.access.secretFile, _ = m.findSecret(f.access.secretFile) // on its own machine, a node needs none
	}
	ask, err := m.statusCaller(f.access)
	if err != nil {
		return err
	}
	s, err := findStatus(ctx, run, f.addr, ask)
	if err != nil {
		return err
	}
	if f.json {
		return m.printJSON(s)
	}
	var out bytes.Buffer
	writeStatus(&out, s, f.events, time.Now())
	if err := writeConfusions(&out, s.History, s.ClassNames); err != nil {
		return err
	}
	_, err = out.WriteTo(m.Stdout)
	return err
}

// asNodeAddress returns the host:port that an argument stands for, unless it is a path or an unknown host name.
func asNodeAddress(ctx context.Context, arg string) (addr string, ok bool) {
	addr, err := nodeAddress(arg)
	if _, missing := os.Stat(arg); err != nil || missing == nil {
		return "", false
	}
	_, err = net.DefaultResolver.LookupHost(ctx, hostOf(addr))
	return addr, err == nil || strings.Contains(arg, ":")
}

// findStatus asks the node at an address, or else a node of the launch in a run directory; "" stands for the newest launch.
func findStatus(ctx context.Context, run, addr string, ask statusCall) (*train.Status, error) {
	if addr != "" {
		return ask(ctx, addr)
	}
	dir, err := fleet.Layout(run), error(nil)
	if run == "" {
		dir, err = fleet.Newest(runsDir)
	}
	var r *fleet.Roster
	if err == nil {
		r, err = fleet.ReadRoster(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, noLaunch(run)
	}
	if err != nil {
		return nil, err
	}
	failed := fmt.Errorf("the nodes of the launch in %s are still starting: try again", dir)
	for _, n := range r.Nodes {
		s, err := ask(ctx, n.GRPC)
		if err == nil {
			return s, nil
		}
		failed = fmt.Errorf("%s of the launch in %s: %w", n.Node, dir, err)
	}
	return nil, failed
}

// noLaunch returns the error that no launch is running in a run directory, or in any if run is "", and says where to look instead.
func noLaunch(run string) error {
	const byAddress = "specify a node with --addr host:port (it logs the address as grpc=)"
	if run == "" {
		return usage("no launch is running in the directory %s: %s", runsDir, byAddress)
	}
	if _, err := os.Stat(run); err != nil {
		return usage("no launch is running there: %w", err)
	}
	return usage("no launch is running in the directory %s: 'dlnode explain %s' shows what happened; or %s", run, run, byAddress)
}

// statusCall returns the status of the node at an address.
type statusCall func(ctx context.Context, addr string) (*train.Status, error)

// statusCaller returns a statusCall.
func (m *Main) statusCaller(f accessFlags) (statusCall, error) {
	config, err := m.clientConfig(f)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, addr string) (*train.Status, error) {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return nil, usage("%q is not a node address: expected host:port, such as %s (a node logs it as grpc=)", addr, net.JoinHostPort(strings.Trim(addr, "[]"), "7947"))
		}
		client := rpc.NewClient(config)
		defer client.Close()
		b, err := client.Status(ctx, addr)
		if wire.KindOf(err) == rpc.Refused {
			return nil, exit(codeForeign, fmt.Errorf("%w (the cluster's secret comes from --secret-file or DLNODE_SECRET)", err))
		}
		if wire.KindOf(err) == wire.Unreachable {
			return nil, fmt.Errorf("%w (use the port of --grpc, which a node logs as grpc=, not the --bind port)", err)
		}
		if err != nil {
			return nil, err
		}
		s := &train.Status{}
		if err := json.Unmarshal(b, s); err != nil {
			return nil, fmt.Errorf("cannot read the status of %s: %w", addr, err)
		}
		return s, nil
	}, nil
}

// writeStatus writes a status as text.
func writeStatus(w io.Writer, s *train.Status, events int, now time.Time) {
	p := s.Progress
	fmt.Fprintf(w, "%s: %s\n", s.Job, s.State)
	fmt.Fprintf(w, "asked     %s at %s, process %d, up %s\n", s.Node, s.GRPC, s.PID, ui.Span(now.Sub(s.Since)))
	fmt.Fprintf(w, "run       fingerprint %s\n", short(s.Trajectory))
	if s.View == "" {
		fmt.Fprintf(w, "view      none\n")
	} else {
		fmt.Fprintf(w, "view      generation %d, %s, coordinator %s\n", p.Generation, ui.Plural(p.World, "node"), p.Coordinator)
	}
	fmt.Fprintf(w, "progress  epoch %d/%d, step %d/%d%s, %s samples/s\n", p.Epoch, p.Epochs, p.Step, p.Steps, values(p.Values), ui.SI(s.Rate))
	if s.PositiveClass != "" {
		fmt.Fprintf(w, "metrics   positive class: %s\n", ui.Clean(s.PositiveClass))
	}
	if r := s.Speedup; r != nil {
		fmt.Fprintf(w, "speedup   %s\n", ui.Clean(r.Summary()))
		if advice := r.Advice(); advice != "" {
			fmt.Fprintf(w, "advice    %s\n", ui.Clean(advice))
		}
	}
	if p.Waiting != "" {
		fmt.Fprintf(w, "waiting   for %s\n", p.Waiting)
	}
	if s.CopyError != "" {
		fmt.Fprintf(w, "uploads   of checkpoints are failing: %s\n", ui.Clean(s.CopyError))
	}
	if s.Model != "" {
		fmt.Fprintf(w, "model     SHA-256 %s\n", s.Model)
	}
	fmt.Fprintln(w)
	writeMembers(w, s)
	writeCosts(w, s)
	writeEvents(w, s.Events, events)
}

// short returns the first digits of a hash.
func short(hash string) string { return hash[:min(16, len(hash))] }

func values(all []train.Value) string {
	var b strings.Builder
	for _, v := range all {
		fmt.Fprintf(&b, ", %v", ui.Value{Name: v.Name, Value: float64(v.Value)})
	}
	return b.String()
}

// writeMembers writes a table of the members of the view, by rank, and of the other known nodes.
func writeMembers(w io.Writer, s *train.Status) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tROLE\tADDRESS\tZONE\tRANK\tVERSION\tSAMPLES/S\tMEMBER SINCE")
	members := slices.SortedFunc(slices.Values(s.Members), func(a, b train.MemberStatus) int { return a.Rank - b.Rank })
	for _, m := range append(members, s.Others...) {
		name, rank, speed, since := m.Node, "-", "-", "-"
		if m.Self {
			name += " *"
		}
		if m.Rank >= 0 {
			rank = strconv.Itoa(m.Rank)
		}
		if m.Speed > 0 {
			speed = ui.SI(m.Speed)
		}
		if m.Entry > 0 {
			since = fmt.Sprintf("generation %d", m.Entry)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%d\t%s\t%s\n", name, m.Role, m.Addr, cmp.Or(m.Zone, "-"), rank, m.Transition, speed, since)
	}
	t.Flush() // w is in memory
	for _, m := range s.Others {
		if m.Role == "standby" {
			fmt.Fprintf(w, "%s is on standby: its state is %.1f s behind, and is refreshed when it is about %.1f s behind\n", m.Node, m.Lag, m.MaxLag)
		}
	}
}

// writeCosts writes where the time of a step goes on the node that was asked, and its counters.
func writeCosts(w io.Writer, s *train.Status) {
	ms, c := s.Phases, s.Counters
	fmt.Fprintf(w, "\n%s, mean time per step: compute %.2f ms, all-reduce %.2f ms, update %.2f ms\n", s.Node, ms.Compute, ms.Reduce, ms.Update)
	fmt.Fprintf(w, "  data         waited %.2f ms (%s of the step), read for %.2f ms\n", ms.Data, percent(ms.Waiting()), ms.Read)
	fmt.Fprintf(w, "  checkpoints  %d written, %d failed; each pauses training for %.2f ms\n", c.Checkpoints, c.SaveErrors, ms.Stall)
	fmt.Fprintf(w, "  attempts     %d committed, %d interrupted by a failure, %d repeated\n", c.Steps, c.Interrupted, c.Repeats)
	fmt.Fprintf(w, "  views        %d, of which %d ended by a failure\n", c.Views, c.Lost)
	fmt.Fprintf(w, "  network      %s received, %s sent\n", byteCount(int64(c.BytesIn)), byteCount(int64(c.BytesOut)))
}

func percent(share float64) string { return fmt.Sprintf("%.1f %%", 100*share) }

// writeEvents writes the last n events.
func writeEvents(w io.Writer, all []train.Event, n int) {
	all = all[len(all)-min(max(n, 0), len(all)):]
	if len(all) > 0 {
		fmt.Fprintln(w)
	}
	for _, e := range all {
		text := e.Text
		if e.EventKind() == report.EventCheckpoint {
			text = "checkpoint " + text // the text is only its path
		}
		fmt.Fprintf(w, "%s  %s\n", e.Time.Local().Format("15:04:05.000"), ui.Clean(text))
	}
}
