package main

import (
	"cmp"
	"context"
	_ "embed" // for the schema
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// statusCommand is dlnode status.
type statusCommand struct {
	*Main
	addr   string
	access access.Credentials
	json   bool
	schema bool
	events int
}

// statusSchema is the JSON Schema of what status --json prints. A test writes it.
//
//go:embed status.schema.json
var statusSchema []byte

func newStatusCommand(m *Main) *cobra.Command {
	cmd := &statusCommand{Main: m}
	c := &cobra.Command{
		Use:   "status [RUN|ADDRESS]",
		Short: "Show the state of a run that is in progress",
		Long: "Query a node for the state of its run: progress, members, speedup over one node, a breakdown of\n" +
			"the step time, and recent events. Any node can report all of this.\n\n" +
			"RUN is the run directory of train, of launch or of a node. ADDRESS is the host, or the host:port of --grpc, of a\n" +
			"node, as for 'dlnode join'. Without either, query the latest run in the directory " + rundir.Parent + ".\n\n" +
			"A node with a secret responds only to callers with the same secret. On the node's own machine,\n" +
			"root and the user who runs the node need no secret.",
		Args: cobra.MaximumNArgs(1),
		RunE: does(cmd.run),
	}
	fl := c.Flags()
	fl.StringVar(&cmd.addr, "addr", "", "`host:port` of a node's gRPC server, which it logs at startup")
	m.addAccessFlags(c, &cmd.access)
	fl.BoolVar(&cmd.json, "json", false, "print everything that the node reports, as JSON")
	fl.BoolVar(&cmd.schema, "schema", false, "print the JSON Schema of the output of --json, without querying a node")
	fl.IntVar(&cmd.events, "events", 10, "`number` of events to print")
	return c
}

func (cmd *statusCommand) run(ctx context.Context, args []string) error {
	if cmd.schema {
		cmd.stdout.printf("%s", statusSchema)
		return nil
	}
	if cmd.addr != "" && len(args) > 0 {
		return usage("status: specify either RUN or --addr, not both")
	}
	run := strings.Join(args, "")
	if addr, ok := asNodeAddress(ctx, run); ok {
		cmd.addr = addr
	}
	s, err := cmd.findStatus(ctx, run)
	switch {
	case cmd.json && s != nil: // the hosts of a run have a status also if no node answers
		cmd.stdout.json(s)
	case err == nil:
		printStatus(cmd.stdout, s, cmd.events, time.Now())
	}
	return err
}

// asNodeAddress returns the host:port that an argument stands for, unless it is a path or an unknown host name.
func asNodeAddress(ctx context.Context, arg string) (addr string, ok bool) {
	addr, err := access.NodeAddress(arg)
	if _, statErr := os.Stat(arg); err != nil || statErr == nil {
		return "", false
	}
	_, err = net.DefaultResolver.LookupHost(ctx, access.HostOf(addr))
	return addr, err == nil || strings.Contains(arg, ":")
}

// findStatus asks the node at --addr, or else a node that uses a run directory; "" stands for the newest run.
func (cmd *statusCommand) findStatus(ctx context.Context, run string) (_ *train.Status, err error) {
	var node *calledNode
	switch dir := cmp.Or(rundir.Dir(run), rundir.NewestRunning()); {
	case cmd.addr != "":
		node, err = callNode(ctx, cmd.addr, cmd.access, asOwner)
	case dir == "":
		err = errNoNode
	case dispatch.IsDispatched(string(dir)):
		s, err := dispatch.Status(ctx, dir, dispatch.Options{Release: release()}, cmd.quietReporter())
		return s, noteFinished(err, dir)
	default:
		if node, err = callRun(ctx, dir, cmd.access, asOwner); !errors.Is(err, errNoNode) {
			err = noteFinished(err, dir)
		}
	}
	if errors.Is(err, errNoNode) {
		return nil, notRunning(run)
	} else if err != nil {
		return nil, err
	}
	node.client.AddDevices(ctx, node.status)
	node.client.Close()
	return node.status, nil
}

// notRunning returns the error that no node is training in a run directory, or in any if run is "", and says where to look instead.
func notRunning(run string) error {
	const byAddress = "specify a node with --addr host:port (it logs the address as grpc=)"
	if run == "" {
		newest, _ := locate.NewestRun()
		if err := finishedError(newest); err != nil {
			return fmt.Errorf("no node is training in the directory %s; %w", rundir.Parent, err)
		}
		return usage("no node is training in the directory %s: %s", rundir.Parent, byAddress)
	}
	if _, err := os.Stat(run); err != nil {
		return usage("no node is training there: %w", err)
	}
	if err := finishedError(rundir.Dir(run)); err != nil {
		return err
	}
	if files.Exists(rundir.Search(run).File()) {
		return usage("%s is a search. %s", run, advice.To("To list its trials", advice.Dlnode("tune show", run)))
	}
	if err := suggestSubdirectory(rundir.Dir(run), "status"); err != nil {
		return err
	}
	return usage("no node is training in the directory %s: %s. %s",
		run, byAddress, advice.To("To see what happened", advice.Dlnode("explain", run)))
}

// finishedError returns the error that there is no node to call because the run or search in a directory has finished.
// It returns nil if it has not.
func finishedError(dir rundir.Dir) error {
	if dir == "" {
		return nil
	}
	if !locate.IsRunDir(dir) { // dlnode run trains in a subdirectory
		below, _ := dir.Subdirs() // the caller has an error of its own
		below = slices.DeleteFunc(below, func(sub rundir.Dir) bool { return !locate.IsRunDir(sub) })
		isUnfinished := func(sub rundir.Dir) bool { return finishedText(sub) == "" }
		if len(below) == 0 || slices.ContainsFunc(below, isUnfinished) {
			return nil
		}
		dir = below[0]
	}
	text := finishedText(dir)
	switch {
	case text == "":
		return nil
	case files.Exists(rundir.Search(dir).File()):
		return usage("%s. %s", text, advice.To("To list its trials", advice.Dlnode("tune show", string(dir))))
	}
	return usage("%s. %s", text, advice.To("To see what happened", advice.Dlnode("explain", string(dir))))
}

// finishedText says that the run or search in a directory has finished. It returns "" if it has not, or if the
// directory cannot be read.
func finishedText(dir rundir.Dir) string {
	switch p, err := locate.ProgressOf(dir); {
	case err != nil || !p.Finished:
		return ""
	case files.Exists(rundir.Search(dir).File()):
		return fmt.Sprintf("the search in %s has finished, with %s", dir, p.Text)
	default:
		return fmt.Sprintf("the run in %s has finished at %s", dir, p.Text)
	}
}

// noteFinished adds to an error of asking the nodes of a run that its directory has the final model, if it does. A
// machine may have gone offline, or a node been killed, after the end.
func noteFinished(err error, dir rundir.Dir) error {
	if err == nil {
		return nil
	}
	if text := finishedText(dir); text != "" {
		return fmt.Errorf("%w\nAccording to its directory, %s", err, text)
	}
	return err
}

// printStatus prints a status as text.
func printStatus(w *printer, s *train.Status, events int, now time.Time) {
	p := s.Progress
	switch {
	case s.State == "standby" && s.View != "":
		w.printf("%s: training, with this node on standby\n", s.Job)
	case s.State == "standby" && p.Waiting != "" && !strings.HasSuffix(p.Waiting, "on standby"):
		w.printf("%s: waiting, with this node on standby\n", s.Job)
	default:
		w.printf("%s: %s\n", cmp.Or(s.Job, "no run"), s.State)
	}
	if s.GRPC == "" { // the host process has answered in place of its node
		w.printf("asked     %s\n", s.Node)
	} else {
		w.printf("asked     %s at %s, process %d, up %s\n", s.Node, s.GRPC, s.PID, ui.Span(now.Sub(s.Since)))
	}
	if len(s.Members)+len(s.Others) == 0 { // it is in no cluster
		if isSearch := s.GRPC == "" && s.State == "training"; isSearch && p.Steps > 0 {
			w.printf("progress  %d of %d trials have ended%s\n", p.Step, p.Steps, paceText(s))
		} else {
			w.printf("waiting   for %s%s\n", ui.Clean(cmp.Or(p.Waiting, "the model")), ui.ActivityText(p.Activity))
		}
		printMachines(w, s.Machines)
		return
	}
	w.printf("run       fingerprint %s\n", short(s.Trajectory))
	if s.View == "" {
		w.printf("view      none\n")
	} else {
		w.printf("view      generation %d, %s, coordinator %s\n", p.Generation, ui.Plural(p.World, "node"), p.Coordinator)
	}
	if s.AllReduce != "" {
		w.printf("schedule  %s all-reduce\n", ui.Clean(s.AllReduce))
	}
	values := joinFunc(journal.Labeled(p.Values, p.Tokens), "", func(v train.Value) string { return ", " + valueText(v) })
	epoch := ui.EpochName(p.Epoch, p.Epochs, p.Period)
	w.printf("progress  %s, step %d/%d%s%s\n", epoch, p.Step, p.Steps, values, paceText(s))
	if s.PositiveClass != "" {
		w.printf("metrics   positive class: %s\n", ui.Clean(s.PositiveClass))
	}
	if r := s.Speedup; r != nil {
		w.printf("speedup   %s\n", ui.Clean(r.Summary()))
		if advice := r.Advice(); advice != "" {
			w.printf("advice    %s\n", ui.Clean(advice))
		}
	}
	if p.Waiting != "" {
		w.printf("waiting   for %s\n", p.Waiting)
	}
	if s.CopyError != "" {
		w.printf("uploads   of checkpoints are failing: %s\n", ui.Clean(s.CopyError))
	}
	if s.Model != "" {
		w.printf("model     SHA-256 %s\n", s.Model)
	}
	w.lines("")
	printMembers(w, s)
	printDevices(w, slices.Concat(s.Members, s.Others))
	printMachines(w, s.Machines)
	printHoldings(w, s.Holdings)
	printCosts(w, s)
	printEvents(w, s.Events, events)
	printConfusions(w, s.History, s.ClassNames)
}

// paceText returns the rate, the activity and the ETA, each after a comma. For stale progress it returns the age.
func paceText(s *train.Status) (text string) {
	if age := ui.AgeText(s.Progress.AgeDuration()); age != "" {
		return ", " + age
	}
	if s.Rate > 0 {
		text = ", " + ui.SI(s.Rate) + " samples/s"
	}
	return text + ui.ActivityText(s.Progress.Activity)
}

// short returns the first digits of a hash.
func short(hash string) string { return hash[:min(16, len(hash))] }

func valueText(v train.Value) string { return ui.Value{Name: v.Name, Value: float64(v.Value)}.String() }

// printMembers prints a table of the members of the view, by rank, and of the other known nodes.
func printMembers(w *printer, s *train.Status) {
	t := table{{"NODE", "ROLE", "ADDRESS", "ZONE", "RANK", "VERSION", "SAMPLES/S", "MEMBER SINCE"}}
	members := slices.SortedFunc(slices.Values(s.Members), func(a, b train.MemberStatus) int { return a.Rank - b.Rank })
	for _, m := range slices.Concat(members, s.Others, s.Lost) {
		name := m.Node
		if m.Self {
			name += " *"
		}
		t.add(name, m.Role, m.Addr, cmp.Or(m.Zone, "-"), cellIf(m.Rank >= 0, m.Rank), m.Transition,
			cellIf(m.Speed > 0, ui.SI(m.Speed)), cellIf(m.Entry > 0, fmt.Sprintf("generation %d", m.Entry)))
	}
	w.table(t)
	for _, m := range s.Others {
		if m.Role == "standby" {
			w.printf("%s is on standby: its state is %.1f s behind, and is refreshed when it is about %.1f s behind\n", m.Node, m.Lag, m.MaxLag)
		}
	}
	for _, m := range s.Lost {
		if m.Error != "" {
			w.printf("%s has failed: %s\n", m.Node, ui.Clean(m.Error))
		}
	}
}

// printDevices prints on what each node computes, if any has a GPU.
func printDevices(w *printer, nodes []train.MemberStatus) {
	t, hasGPU := table{{"NODE", "DEVICE", "MEMORY USED", "TOTAL"}}, false
	for _, m := range nodes {
		d := cmp.Or(m.Device, &report.Device{Name: "unknown"})
		isGPU := d.TotalBytes > 0
		t.add(m.Node, ui.Clean(d.Name), cellIf(isGPU, byteCount(d.UsedBytes)), cellIf(isGPU, byteCount(d.TotalBytes)))
		hasGPU = hasGPU || isGPU
	}
	if hasGPU {
		w.lines("")
		w.table(t)
	}
}

// printMachines prints the hosts or pods of a run, if it has any.
func printMachines(w *printer, all []report.MachineStatus) {
	if len(all) == 0 {
		return
	}
	t := table{{"MACHINE", "STATE", "HAS", "NOTE"}}
	for _, m := range all {
		t.add(m.Name, m.State, cmp.Or(m.Has, "-"), cellIf(m.Reason != "", m.Reason))
	}
	w.lines("")
	w.table(t)
}

// printHoldings prints what each node has, and whether its machine may be turned off.
func printHoldings(w *printer, all []report.Holding) {
	if len(all) < 2 {
		return
	}
	t := table{{"NODE", "DATA", "BASE", "STATE", "MAY BE TURNED OFF"}}
	word := map[bool]string{true: "yes", false: "no"}
	for _, h := range all {
		verdict := "yes"
		if !h.MayTurnOff {
			verdict = "no: " + h.Reason
		}
		t.add(h.Node, word[h.Data], word[h.Base], word[h.State], verdict)
	}
	w.lines("")
	w.table(t)
}

// printCosts prints where the time of a step goes on the node that was asked, and its counters.
func printCosts(w *printer, s *train.Status) {
	ms, c := s.Phases, s.Counters
	w.printf("\n%s, mean time per step: compute %.2f ms, all-reduce %.2f ms, update %.2f ms\n", s.Node, ms.Compute, ms.Reduce, ms.Update)
	w.printf("  data         waited %.2f ms (%s of the step), read for %.2f ms\n", ms.Data, percent(ms.Waiting()), ms.Read)
	w.printf("  checkpoints  %d written, %d failed; each pauses training for %.2f ms\n", c.Checkpoints, c.SaveErrors, ms.Stall)
	w.printf("  attempts     %d committed, %d interrupted by a failure, %d repeated\n", c.Steps, c.Interrupted, c.Repeats)
	w.printf("  views        %d, of which %d ended by a failure\n", c.Views, c.Lost)
	w.printf("  network      %s received, %s sent\n", byteCount(int64(c.BytesIn)), byteCount(int64(c.BytesOut)))
}

func percent(share float64) string { return fmt.Sprintf("%.1f %%", 100*share) }

// printEvents prints the last n events.
func printEvents(w *printer, all []train.Event, n int) {
	all = all[len(all)-min(max(n, 0), len(all)):]
	if len(all) > 0 {
		w.lines("")
	}
	for _, e := range all {
		text := e.Text
		if e.EventKind() == report.EventCheckpoint {
			text = "checkpoint " + text // the text is only its path
		}
		w.printf("%s  %s\n", e.Time.Local().Format("15:04:05.000"), ui.Clean(text))
	}
}
