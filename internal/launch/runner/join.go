package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train"
)

// JoinOptions describe a node that gets its job, its data and its weights from a cluster.
type JoinOptions struct {
	Node       Options // without the job, the directories and the other nodes
	Addr       string  // host:port of the gRPC server that invites this node
	Runs       rundir.Joins
	Persists   bool // the node waits for the next run at Addr, and switches to it
	SaveSecret bool // Node.Access.Secret becomes the user's once the cluster has accepted it
}

// joiner is a call of Join.
type joiner struct {
	JoinOptions
	newReporter func() Reporter
	log         *slog.Logger
	savedSecret string // the file that saveSecret has written

	client *rpc.Client
	strict *rpc.Client // needs the secret even for a node of the same user on this machine, as gossip does
	record joinRecord
	idle   agent.Config  // of the server that answers between runs
	probes *train.Health // nil without health checks
}

const (
	askInterval = time.Second      // between two requests for an invitation
	retryAfter  = 10 * time.Second // pause of a node with --stay after a failure
)

// Join trains the run at an address or, with Persists, one after another until ctx ends. Each run gets a new reporter.
func Join(ctx context.Context, o JoinOptions, newReporter func() Reporter) error {
	out := newReporter()
	if err := out.Close(); err != nil { // only its log is used
		return err
	}
	j := &joiner{JoinOptions: o, newReporter: newReporter, log: out.Log(), record: joinRecord(o.Runs.Record(o.Addr))}
	config, err := o.Node.Access.ClientConfig()
	if err != nil {
		return err
	}
	j.client = rpc.NewClient(config)
	defer j.client.Close()
	j.idle = agent.Config{Gossip: cluster.Config{Name: o.Node.Name, Insecure: o.Node.Access.Insecure}, TLS: config.TLS, Log: j.log}
	config.TrustUser = false
	j.strict = rpc.NewClient(config)
	defer j.strict.Close()
	if o.Node.Health != "" {
		if j.probes, err = serveHealth(o.Node.Health, j.log); err != nil {
			return err
		}
		defer j.probes.Close()
	}
	return j.serve(ctx)
}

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
		case !j.Persists, ctx.Err() != nil, errors.As(err, new(*train.ExpelledError)):
			return err
		case errors.Is(err, agent.ErrTooLate):
			j.log.Info(err.Error())
		case err != nil && !errors.Is(err, ErrLeft):
			pause = retryAfter
			j.log.Error("this node has left the run; joining again in "+pause.String(), "error", err)
		}
	}
}

// awaitRun returns, after a pause, the run to train: the one at the address or, if no node responds there, the interrupted last one, which
// may be nil. It skips a run that is finished both there and here. It returns nil, nil if ctx ends and the node has --stay.
func (j *joiner) awaitRun(ctx context.Context, last *joinedRun, pause time.Duration) (*joinedRun, error) {
	var waiting atomic.Value
	waiting.Store("a run at " + j.Addr)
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
			return nil, j.rejection(err)
		case err != nil && j.resumes(last):
			j.log.Info(fmt.Sprintf("no node responds at %s (%s); resuming the last run with the other nodes", j.Addr, wire.Reason(err)))
			last.resumed, last.Stopped = true, false
			return last, nil
		case err == nil && !last.endedAs(inv):
			j.saveSecret()
			return invitedRun(inv, access.HostOf(j.Addr), last)
		case err == nil:
			err = errors.New("the run there is finished")
		}
		if text := fmt.Sprintf("a run at %s (%s)", j.Addr, wire.Reason(err)); waiting.Swap(text) != text {
			j.log.Info("waiting for " + text + "; start one there with: dlnode train --listen JOB")
		}
	}
	if j.Persists {
		return nil, nil
	}
	return nil, ErrLeft
}

// resumes reports whether the node resumes its last run, which may be nil, if the inviting node does not respond.
func (j *joiner) resumes(last *joinedRun) bool {
	return last != nil && !last.over && !(last.Stopped && j.Persists)
}

// endedAs reports whether r, which may be nil, is over, and is the finished run of an invitation.
func (r *joinedRun) endedAs(inv *agent.Invitation) bool {
	return r != nil && r.over && inv.Finished && inv.Run == r.Run
}

// idleAddr returns where this node answers between runs. It leaves the usual port to a run that is to start on this machine.
func (j *joiner) idleAddr() string {
	if l, err := net.Listen("tcp", net.JoinHostPort(access.HostOf(j.Addr), "0")); err == nil && l.Close() == nil {
		return cmp.Or(j.Node.GRPC, net.JoinHostPort(j.Node.bindHost(), "0"))
	}
	return cmp.Or(j.Node.GRPC, usualOrFree(j.Node.bindHost(), access.GRPCPort))
}

// ask checks that the node at the address accepts the secret, and returns its invitation.
func (j *joiner) ask(ctx context.Context) (*agent.Invitation, error) {
	_, err := j.strict.Ping(ctx, j.Addr, 0)
	if call, ok := errors.AsType[*wire.Error](err); ok && call.Kind == wire.Unreachable && !strings.HasPrefix(call.Message, "dial ") { // as at a gossip port
		host, ok := strings.CutSuffix(j.Addr, ":"+access.GossipPort)
		if !ok {
			return nil, errors.New("the connection was closed: join needs the port of --grpc, not that of --bind")
		}
		j.Addr = host + ":" + access.GRPCPort
		j.log.Info("port " + access.GossipPort + " is for run --join; trying the usual port of --grpc, " + j.Addr)
		return j.ask(ctx)
	}
	if err != nil && wire.KindOf(err) != wire.Rejected { // only an authenticated call is rejected
		return nil, err
	}
	return agent.AskToJoin(ctx, j.client, j.Addr)
}

// train runs a node until it has finished the run, or has to leave it.
func (j *joiner) train(ctx context.Context, run *joinedRun) error {
	job, err := startup.JoinedJob(&run.Invitation)
	if err != nil {
		return access.RejectedError{Err: fmt.Errorf("cannot join %s: %w", j.Addr, err)}
	}
	if err := j.record.write(run); err != nil {
		return err
	}
	o := j.Node
	o.Job, o.Join, o.Label, o.Data.From = job, run.Seeds, run.Label, Peers
	if run.resumed { // the others may have finished and exited
		o.ExpectFor = DefaultExpectFor
	}
	o.findPorts()
	parent := j.Runs.Run(job.Name, run.Run)
	j.log.Info(fmt.Sprintf("joining the run %s of %s", job.Name, j.Addr), "dir", string(parent))
	n := newNode(o, j.newReporter())
	n.parent, n.probes = parent, j.probes
	n.joined = &agent.Joined{Invitation: run.Invitation, Met: func(addrs []string) {
		run.Dir = n.cfg.Dir
		run.met(addrs)
		if err := j.record.write(run); err != nil {
			j.log.Warn("cannot record the addresses of the other nodes", "error", err)
		}
	}}
	if j.Persists {
		n.joined.Cache.Dir = j.Runs.Bases()
	}

	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	if j.Persists {
		watcher.Go(func() { j.awaitOtherRun(ctx, n.joined.Run); leave() })
	}
	result, err := n.run(ctx)
	run.Dir = n.cfg.Dir
	run.over = err == nil && result.Finished || errors.As(err, new(*train.FatalError)) || errors.Is(err, agent.ErrTooLate)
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
		if inv, err := agent.AskToJoin(ctx, j.client, j.Addr); err == nil && inv.Run != current {
			j.log.Info("another run has started at " + j.Addr + "; switching to it")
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

// saveSecret writes a secret that was entered to the user's file.
func (j *joiner) saveSecret() {
	if !j.SaveSecret {
		return
	}
	j.SaveSecret = false
	file, err := access.CreateUserSecret([]byte(j.Node.Access.Secret + "\n"))
	if err != nil {
		j.log.Warn("cannot save the secret, so the next start asks for it again", "error", err)
		return
	}
	j.log.Info("saved the secret in " + file)
	j.savedSecret = file
}

// rejection returns the error for a cluster that rejects the secret.
func (j *joiner) rejection(err error) error {
	remedy := "'dlnode train --listen' logs which file has the cluster's secret."
	if file := cmp.Or(j.savedSecret, j.Node.Access.SecretFile); file != "" {
		remedy = "This node's secret is in " + file + ". " + remedy
	}
	return access.RejectedError{Err: fmt.Errorf("cannot join %s: %s\n%s", j.Addr, wire.Reason(err), remedy)}
}
