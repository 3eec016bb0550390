package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train"
)

// joiner is dlnode join.
type joiner struct {
	runCommand
	runs string // parent of the run directories
	stay bool

	addr   string // host:port of the gRPC server that invites this node
	secret clusterSecret
	client *rpc.Client
	strict *rpc.Client // needs the secret even for a node of the same user on this machine, as gossip does
	record joinRecord
	idle   agent.Config  // of the server that answers between runs
	probes *train.Health // nil without --health
	log    *slog.Logger
}

// notForJoin lists the flags of dlnode run whose values a joined node takes from the cluster, or doesn't need.
var notForJoin = strings.Fields("listen join label dir checkpoints expect expect-for fork data after-end")

func newJoinCommand(m *Main) *cobra.Command {
	j := &joiner{runCommand: runCommand{Main: m}}
	c := &cobra.Command{
		Use:   "join ADDRESS",
		Short: "Add this machine to the run on another machine",
		Long: "Add this machine to a run that was started with --listen. ADDRESS is the host, or the\n" +
			"host:port of --grpc, of any node of that run. The job, the data and the weights are copied from the\n" +
			"cluster; this node opens no file or URL that the job names.\n\n" +
			"The cluster secret is read from --secret-file, from DLNODE_SECRET, or from the file dlnode/secret in\n" +
			"the user's configuration directory. If there is none, the command asks for it and saves it in that file.\n\n" +
			"The same command resumes an unfinished run, even if ADDRESS no longer responds.",
		RunE: func(c *cobra.Command, args []string) error {
			j.resolve(c.Flags())
			return j.end.exit(j.run(c.Context(), args[0]))
		},
	}
	ofRun, fl := &cobra.Command{}, c.Flags()
	j.add(ofRun)
	ofRun.Flags().VisitAll(func(flag *pflag.Flag) {
		if !slices.Contains(notForJoin, flag.Name) {
			fl.AddFlag(flag)
		}
	})
	fl.Lookup("bind").DefValue, fl.Lookup("bind").Usage = "", "`host:port` for gossip (default port 7946 on all interfaces, or a free port if that is in use)"
	fl.Lookup("name").DefValue, fl.Lookup("name").Usage = "", "`name` of this node, unique in the cluster and stable across restarts (default HOST@IP)"
	fl.Lookup("grpc").Usage = "`host:port` of the gRPC server (default port 7947 on the host of --bind, or a free port if that is in use)"
	fl.Lookup("data-cache").Usage = "size limit of this node's copy of the data, and of the models that --stay keeps, such as 100GiB (default 16GiB each)"
	fl.StringVar(&j.runs, "dir", rundir.Parent, "`directory` in which each run gets a subdirectory, JOB-FINGERPRINT/NAME")
	fl.BoolVar(&j.stay, "stay", false, "don't exit when the run is finished or stopped: wait for the next run at ADDRESS, and switch to it as soon as it starts")
	return m.withBackground(c)
}

const (
	askInterval = time.Second      // between two requests for an invitation
	retryAfter  = 10 * time.Second // pause of a node with --stay after a failure
)

func (j *joiner) run(ctx context.Context, address string) error {
	out, err := j.openConsole()
	if err != nil {
		return err
	}
	if err := errors.Join(out.close(), j.check()); err != nil { // each run has its own console; the log stays usable
		return err
	}
	j.log = out.log
	if j.addr, err = nodeAddress(address); err != nil {
		return err
	}
	if j.secret, err = j.secretToJoin(j.secretFile, j.insecure, address); err != nil {
		return err
	}
	j.secretFile, j.record = j.secret.file, joinRecord(rundir.Joins(j.runs).Record(j.addr))
	config, err := j.clientConfig(accessFlags{j.secret.file, j.certs})
	if err != nil {
		return err
	}
	j.client = rpc.NewClient(config)
	defer j.client.Close()
	j.idle = agent.Config{Gossip: cluster.Config{Name: j.name, Insecure: j.insecure}, TLS: config.TLS, Log: j.log}
	config.TrustUser = false
	j.strict = rpc.NewClient(config)
	defer j.strict.Close()
	if j.health != "" {
		if j.probes, err = serveHealth(j.health, j.log); err != nil {
			return err
		}
		defer j.probes.Close()
	}
	ctx, stop := j.untilStopped(ctx, j.supervised)
	defer stop()
	return j.serve(ctx)
}

// serve trains one run or, with --stay, one after another until ctx ends.
func (j *joiner) serve(ctx context.Context) error {
	last, err := j.record.read()
	if err != nil {
		j.log.Warn("cannot read which run this node has joined before", "error", err)
	}
	for pause := time.Duration(0); ; {
		run, err := j.awaitRun(ctx, last, pause)
		if run == nil {
			return err
		}
		if last != nil && last.Run != run.Run && last.Dir != "" {
			if err := startup.RemoveCopiedData(last.Dir); err != nil {
				j.log.Warn("cannot remove the data of the previous run", "error", err)
			}
		}
		err = j.train(ctx, run)
		last, pause = run, askInterval
		switch {
		case !j.stay, ctx.Err() != nil, is[*train.ExpelledError](err):
			return err
		case errors.Is(err, agent.ErrTooLate):
			j.log.Info(err.Error())
		case err != nil && !errors.Is(err, errLeft):
			pause = retryAfter
			j.log.Error("this node has left the run; joining again in "+pause.String(), "error", err)
		}
	}
}

// awaitRun returns, after a pause, the run to train: the one at the address or, if no node responds there, the interrupted last one, which
// may be nil. It skips a run that is finished both there and here. It returns nil, nil if ctx ends and the node has --stay.
func (j *joiner) awaitRun(ctx context.Context, last *joinedRun, pause time.Duration) (*joinedRun, error) {
	var waiting atomic.Value
	waiting.Store("a run at " + j.addr)
	j.idle.GRPC = j.idleAddr()
	stop, err := agent.ServeIdle(j.idle, "", "idle", func() string { return waiting.Load().(string) })
	if err != nil {
		return nil, err
	}
	defer stop()
	if pause > 0 {
		notify.Wait(ctx, nil, pause)
	}
	for ; ctx.Err() == nil; notify.Wait(ctx, nil, askInterval) {
		inv, err := j.ask(ctx)
		switch {
		case ctx.Err() != nil:
			continue
		case wire.KindOf(err) == wire.Refused:
			return nil, exit(codeForeign, fmt.Errorf("cannot join %s: %s\n%s", j.addr, wire.Reason(err), j.secret.remedy()))
		case err != nil && last != nil && !last.over && !(last.Stopped && j.stay):
			j.log.Info(fmt.Sprintf("no node responds at %s (%s); resuming the last run with the other nodes", j.addr, wire.Reason(err)))
			last.resumed, last.Stopped = true, false
			return last, nil
		case err == nil && !(inv.Finished && last != nil && last.over && inv.Run == last.Run):
			j.secret.save(j.log)
			return invitedRun(inv, hostOf(j.addr), last)
		case err == nil:
			err = errors.New("the run there is finished")
		}
		if text := fmt.Sprintf("a run at %s (%s)", j.addr, wire.Reason(err)); waiting.Swap(text) != text {
			j.log.Info("waiting for " + text + "; start one there with: dlnode train --listen JOB")
		}
	}
	if j.stay {
		return nil, nil
	}
	return nil, errLeft
}

// idleAddr returns where this node answers between runs. It leaves the usual port to a run that is to start on this machine.
func (j *joiner) idleAddr() string {
	if l, err := net.Listen("tcp", net.JoinHostPort(hostOf(j.addr), "0")); err == nil && l.Close() == nil {
		return cmp.Or(j.grpc, net.JoinHostPort(j.bindHost(), "0"))
	}
	return cmp.Or(j.grpc, usualOrFree(j.bindHost(), grpcPort))
}

// ask checks that the node at the address accepts the secret, and returns its invitation.
func (j *joiner) ask(ctx context.Context) (*agent.Invitation, error) {
	_, err := j.strict.Ping(ctx, j.addr, 0)
	if call, ok := errors.AsType[*wire.Error](err); ok && call.Kind == wire.Unreachable && !strings.HasPrefix(call.Message, "dial ") { // as at a gossip port
		host, ok := strings.CutSuffix(j.addr, ":"+gossipPort)
		if !ok {
			return nil, errors.New("the connection was closed: join needs the port of --grpc, not that of --bind")
		}
		j.addr = host + ":" + grpcPort
		j.log.Info("port " + gossipPort + " is for run --join; trying the usual port of --grpc, " + j.addr)
		return j.ask(ctx)
	}
	if err != nil && wire.KindOf(err) != wire.Rejected { // only an authenticated call is rejected
		return nil, err
	}
	return agent.AskToJoin(ctx, j.client, j.addr)
}

// train runs a node until it has finished the run, or has to leave it.
func (j *joiner) train(ctx context.Context, run *joinedRun) error {
	job, err := startup.JoinedJob(&run.Invitation)
	if err != nil {
		return exit(codeForeign, fmt.Errorf("cannot join %s: %w", j.addr, err))
	}
	if err := j.record.write(run); err != nil {
		return err
	}
	n := &node{runCommand: j.runCommand, job: job, probes: j.probes}
	n.parent = string(rundir.Joins(j.runs).Run(job.Name, run.Run))
	n.join, n.label, n.data.source = run.Seeds, run.Label, fromPeers
	n.joined = &agent.Joined{Invitation: run.Invitation, Met: func(addrs []string) {
		run.Dir = n.cfg.Dir
		run.met(addrs)
		if err := j.record.write(run); err != nil {
			j.log.Warn("cannot record the addresses of the other nodes", "error", err)
		}
	}}
	if j.stay {
		n.joined.Cache.Dir = rundir.Joins(j.runs).Bases()
	}
	if run.resumed { // the others may have finished and exited
		n.expectFor = expectFor
	}
	n.findPorts()
	j.log.Info(fmt.Sprintf("joining the run %s of %s", job.Name, j.addr), "dir", n.parent)

	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	if j.stay {
		watcher.Go(func() { j.awaitOtherRun(ctx, n.joined.Run); leave() })
	}
	err = n.train(ctx)
	run.Dir = n.cfg.Dir
	run.over = err == nil && n.result.Finished || is[*train.FatalError](err) || errors.Is(err, agent.ErrTooLate)
	if run.over {
		return errors.Join(err, j.record.remove())
	}
	if run.Stopped = err == nil; run.Stopped {
		return j.record.write(run)
	}
	return err
}

// awaitOtherRun returns when the node at the address trains a different run, or ctx ends.
func (j *joiner) awaitOtherRun(ctx context.Context, current [32]byte) {
	for notify.Wait(ctx, nil, askInterval) {
		if inv, err := agent.AskToJoin(ctx, j.client, j.addr); err == nil && inv.Run != current {
			j.log.Info("another run has started at " + j.addr + "; switching to it")
			return
		}
	}
}

// invitedRun returns the run of an invitation from a host. earlier may be nil.
func invitedRun(inv *agent.Invitation, host string, earlier *joinedRun) (*joinedRun, error) {
	_, port, err := net.SplitHostPort(inv.Gossip) // before its first contact, a node only guesses its own IP address
	if err != nil {
		return nil, fmt.Errorf("the gossip address of %s: %w", host, err)
	}
	run := &joinedRun{Invitation: *inv, Seeds: []string{net.JoinHostPort(host, port)}}
	if earlier != nil && earlier.Run == inv.Run {
		run.Dir = earlier.Dir
		run.met(earlier.Seeds)
	}
	return run, nil
}
