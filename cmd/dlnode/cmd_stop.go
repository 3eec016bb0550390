package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train"
)

// stopCommand is dlnode stop.
type stopCommand struct {
	*Main
	access access.Credentials
}

func newStopCommand(m *Main) *cobra.Command {
	cmd := &stopCommand{Main: m}
	c := &cobra.Command{
		Use:   "stop RUN|ADDRESS",
		Short: "Stop a run on all its machines, at a checkpoint",
		Long: "Stop a whole run, and wait until all its nodes have the same checkpoint. ADDRESS is the host, or the\n" +
			"host:port of --grpc, of any node. The cluster secret is needed, and is found as by 'dlnode join'.\n\n" +
			"RUN is a run directory. For a run with --hosts or --kubernetes, the checkpoint is then fetched,\n" +
			"and the run is removed from its machines, unless one that does not answer may have a\n" +
			"later checkpoint.\n\n" +
			"The nodes exit with code 0. With --after-end stay they idle, and with 'dlnode join --stay' they wait for\n" +
			"the next run. To resume, repeat the command of the first machine. The command exits with 1 if a\n" +
			"node lacks the newest checkpoint, or has not confirmed its stop. A node that the others can reach stops\n" +
			"with them. Nodes that the others have lost in the last ten minutes are asked too. If one does not\n" +
			"answer, the command warns and still exits with 0, since its machine is usually gone. A node that is frozen\n" +
			"or cut off throughout can continue the run, and has to be stopped separately.",
		RunE: does(cmd.run),
	}
	m.addAccessFlags(c, &cmd.access)
	return c
}

func (cmd *stopCommand) run(ctx context.Context, args []string) error {
	if dispatch.IsDispatched(args[0]) {
		return cmd.stopDispatched(ctx, rundir.Dir(args[0]))
	}
	node, err := cmd.findNode(ctx, args[0])
	if err != nil {
		return err
	}
	client, s := node.client, node.status
	defer client.Close()
	run, err := hex.DecodeString(s.Trajectory)
	switch {
	case s.State == "finished" || s.State == "stopped":
		cmd.stdout.printf("%s: the run is already %s\n", ui.Clean(s.Job), s.State)
		return nil
	case err != nil || len(run) != 32:
		return fmt.Errorf("the node at %s is %s, and in no run: specify a node that trains", node.addr, s.State)
	}
	nodes := slices.Concat(s.Members, s.Others)
	if s.State == "stopping" {
		cmd.notef("%s is already stopping; waiting for %s", ui.Clean(s.Job), ui.Plural(len(nodes), "node"))
	} else {
		cmd.notef("stopping %s on %s", ui.Clean(s.Job), ui.Plural(len(nodes), "node"))
	}
	for i := range nodes {
		if nodes[i].Self {
			nodes[i].Addr = node.addr // it may be a forwarded port
		}
	}
	stops := cmd.requestStops(ctx, client, [32]byte(run), nodes)
	if s.State == "stopping" { // a node may have exited since the status
		stops = slices.DeleteFunc(stops, func(n nodeStop) bool {
			return !n.Self && wire.KindOf(n.err) == wire.Unreachable
		})
	}
	missed := cmd.stillRunning(ctx, client, s.Trajectory, lostNodes(stops, nodes))
	return cmd.reportStops(append(stops, cmd.requestStops(ctx, client, [32]byte(run), missed)...))
}

// requestStops asks some nodes of a run to stop, all at once, and waits for their replies.
func (cmd *stopCommand) requestStops(
	ctx context.Context, client access.Client, run [32]byte, nodes []train.MemberStatus,
) []nodeStop {
	stops := make([]nodeStop, len(nodes))
	var requests sync.WaitGroup
	for i, n := range nodes {
		remind := func(text string) { cmd.notef("%s is %s", ui.Clean(n.Node), ui.Clean(text)) }
		requests.Go(func() {
			reply, err := agent.RequestStop(ctx, client.Client, n.Addr, run, remind)
			stops[i] = nodeStop{n, reply, err}
		})
	}
	requests.Wait()
	return stops
}

// lostNodes returns the nodes that the stopped nodes have lost, one for each address. It omits the nodes that were
// asked to stop.
func lostNodes(stops []nodeStop, asked []train.MemberStatus) (lost []train.MemberStatus) {
	for _, stop := range stops {
		for _, n := range stop.reply.Lost {
			hasName := func(m train.MemberStatus) bool { return m.Node == n.Node }
			hasAddress := func(m train.MemberStatus) bool { return m.Addr == n.Addr }
			if !slices.ContainsFunc(asked, hasName) && !slices.ContainsFunc(slices.Concat(asked, lost), hasAddress) {
				lost = append(lost, n)
			}
		}
	}
	return lost
}

// stillRunning returns the lost nodes at whose addresses a node of the run answers this computer. They were only
// overloaded or cut off from the others, or have been restarted. It warns of each node that neither answers nor is
// known to have exited.
func (cmd *stopCommand) stillRunning(
	ctx context.Context, client access.Client, run string, lost []train.MemberStatus,
) (running []train.MemberStatus) {
	statuses, errs := make([]*train.Status, len(lost)), make([]error, len(lost))
	var calls sync.WaitGroup
	for i, n := range lost {
		cmd.notef("looking for %s at %s, which the other nodes have lost", ui.Clean(n.Node), ui.Clean(n.Addr))
		calls.Go(func() { statuses[i], errs[i] = client.NodeStatus(ctx, n.Addr) })
	}
	calls.Wait()
	for i, n := range lost {
		err := errs[i]
		isForeign := err == nil || wire.KindOf(err) == wire.Refused
		isClosed := wire.KindOf(err) == wire.Unreachable && strings.Contains(wire.Reason(err), "refused")
		switch {
		case err == nil && statuses[i].Trajectory == run:
			running = append(running, n)
		case !isForeign && !isClosed:
			cmd.notef("warning: %s does not answer (%s). If it is only cut off, it continues the run. %s",
				ui.Clean(n.Node), ui.Clean(wire.Reason(err)),
				advice.To("To stop it when it answers again", advice.Dlnode("stop", n.Addr)))
		}
	}
	return running
}

// A nodeStop is the outcome of asking a node to stop.
type nodeStop struct {
	train.MemberStatus
	reply agent.StopReply
	err   error
}

// reportStops prints the nodes that have the last step, and returns an error for the others. A node does not know that
// it is behind if it has lost contact with the others, so the steps are compared here.
func (cmd *stopCommand) reportStops(stops []nodeStop) error {
	var last nodeStop
	for _, n := range stops {
		if n.reply.Step > last.reply.Step {
			last = n
		}
	}
	var failures []error
	fail := func(remedy, format string, args ...any) {
		failures = append(failures, errors.New(ui.Clean(fmt.Sprintf(format, args...))+remedy))
	}
	for _, n := range stops {
		switch {
		case n.reply.Error != "":
			fail("\nIf its process is still running, free some disk space: it then saves its state, and exits",
				"%s has stopped, but lacks the newest checkpoint: %s", n.Node, n.reply.Error)
		case n.err != nil:
			fail("", "%s at %s has not confirmed the stop: %s", n.Node, n.Addr, wire.Reason(n.err))
		case n.reply.Step < last.reply.Step:
			fail("", "%s has stopped at step %d, but %s at step %d; to lose no step, resume the run with %[3]s",
				n.Node, n.reply.Step, last.Node, last.reply.Step)
		default:
			cmd.stdout.printf("%s: stopped at step %d\n", ui.Clean(n.Node), n.reply.Step)
		}
	}
	return errors.Join(failures...)
}

// findNode calls the node that the argument names: by its run directory, or by its address.
func (cmd *stopCommand) findNode(ctx context.Context, arg string) (*calledNode, error) {
	isPath := strings.ContainsAny(arg, `/\`) || arg == "."
	if dir := rundir.Dir(arg); isPath || locate.IsRunDir(dir) {
		node, err := callRun(ctx, dir, cmd.access, asMember)
		if errors.Is(err, errNoNode) {
			err = nothingToStop(dir)
		}
		if isPath || err == nil || is[access.RejectedError](err) {
			return node, err
		}
		// By default, dlnode run names its directory after its host.
		cmd.notef("%s is taken as a host, since no node of the directory with that name answers", arg)
	}
	if dir := rundir.ForJob(arg); locate.IsRunDir(dir) {
		cmd.notef("%s is taken as a host; to stop the run of that name: %s", arg, advice.Dlnode("stop", string(dir)))
	}
	addr, err := access.NodeAddress(arg)
	if err != nil {
		return nil, err
	}
	return callNode(ctx, addr, cmd.access, asMember)
}

// nothingToStop returns the error for a directory that lists no nodes.
func nothingToStop(dir rundir.Dir) error {
	if _, err := os.Stat(string(dir)); err != nil {
		return usage("no node is training there: %w", err)
	}
	if files.Exists(rundir.Search(dir).File()) {
		return usage("%s is a search that is not on other machines; if it is running, stop it with Ctrl-C", dir)
	}
	if err := finishedError(dir); err != nil {
		return err
	}
	if err := suggestSubdirectory(dir, "stop"); err != nil {
		return err
	}
	return usage("no node is training in %s: the run has stopped or finished, is still loading its data, "+
		"or waits for disk space. If machines that joined it are still training, specify the address of one", dir)
}

// stopDispatched stops the run of dlnode train --hosts or --kubernetes.
func (cmd *stopCommand) stopDispatched(ctx context.Context, dir rundir.Dir) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	result, err := dispatch.Stop(ctx, dir, dispatch.Options{Release: release()}, cmd.quietReporter())
	if err != nil {
		return err
	}
	switch {
	case result.Vanished:
		cmd.stdout.lines(vanishedText(string(dir), result))
	case result.Kind != "" && result.Final:
		cmd.stdout.printf("%s: finished, and fetched %s\n", dir, result.Text)
	case result.Kind != "":
		cmd.stdout.printf("%s: stopped, and fetched %s\n", dir, result.Text)
	case result.Final:
		cmd.stdout.printf("%s: finished at step %d, and fetched\n", dir, result.Step)
	case result.Step > 0:
		cmd.stdout.printf("%s: stopped at step %d, and fetched\n", dir, result.Step)
	default:
		cmd.stdout.printf("%s: stopped; its machines had no checkpoint\n", dir)
	}
	return nil
}
