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
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/joining"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/socket"
	"github.com/dlnode/dlnode/train"
)

// JoinOptions describe a node that gets its job, its data and its weights from a cluster.
type JoinOptions struct {
	Node       Options // without the directories and the other nodes
	Addr       string  // host:port of the gRPC server that invites this node
	Runs       rundir.Joins
	Persists   bool // after a run, the node waits for the next one at Addr
	Resume     bool // resume a stopped run even if no node answers at Addr
	SaveSecret bool // save Node.Access.Secret as the user's secret once the cluster has accepted it

	// Finished is called with the result of each finished run, before its copy of the data is deleted.
	Finished func(context.Context, Result)
}

// joiner holds the state of one call of Join.
type joiner struct {
	JoinOptions
	newReporter func() Reporter
	log         *slog.Logger
	savedSecret string // the file that saveSecret has written

	client *rpc.Client
	strict *rpc.Client // needs the secret even for a node of the same user on this machine, as gossip does
	record joinRecord
	idle   agent.Config // of the server that answers between runs
	probes *agent.Health
}

const (
	askInterval = time.Second      // between two requests for an invitation
	retryAfter  = 10 * time.Second // pause of a node with --stay after a failure
)

// Join trains the run at an address or, with Persists, one run after another until ctx ends. Each run gets a new
// reporter.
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
	if j.probes, err = ServeHealth(o.Node.Health, j.log); err != nil {
		return err
	}
	defer j.probes.Close()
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
		last, pause, j.Resume = run, askInterval, false
		switch {
		case run.replaced && errors.Is(err, ErrLeft) && ctx.Err() == nil:
			pause = 0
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
	stop, err := agent.ServeIdle(j.idle, "", "idle", func() string { return waiting.Load().(string) }, nil)
	if err != nil {
		return nil, err
	}
	defer stop()
	if pause > 0 {
		notify.Wait(ctx, nil, pause)
	}
	for ; ctx.Err() == nil; notify.Wait(ctx, nil, askInterval) {
		inv, err := j.ask(ctx)
		switch choice := joining.Choose(last.facts(), factsOf(inv), j.Resume); {
		case ctx.Err() != nil:
			continue
		case wire.KindOf(err) == wire.Refused:
			return nil, j.rejection(err)
		case choice == joining.Resume:
			j.log.Info(fmt.Sprintf("no node responds at %s (%s); resuming the last run with the other nodes", j.Addr, wire.Reason(err)))
			last.resumed, last.Stopped = true, false
			return last, nil
		case choice == joining.Join:
			j.saveSecret()
			return invitedRun(inv, access.HostOf(j.Addr), last)
		case err == nil:
			err = errors.New("the run there is finished")
		}
		if text := fmt.Sprintf("a run at %s (%s)", j.Addr, wire.Reason(err)); waiting.Swap(text) != text {
			remedy := "; start one there with: " + listenCommand(j.Addr).String()
			if network := socket.Local.ConnectAdvice(wire.Reason(err)); network != "" {
				remedy = ". " + network
			}
			j.log.Info("waiting for " + text + remedy + j.stoppedHint(last))
		}
	}
	if j.Persists {
		return nil, nil
	}
	return nil, ErrLeft
}

// stoppedHint returns advice on resuming the last run, if that run was stopped. last may be nil.
func (j *joiner) stoppedHint(last *joinedRun) string {
	if last == nil || !last.Stopped || j.Persists {
		return ""
	}
	return ". The last run was stopped; to resume it without that machine, add --resume"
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
			return nil, errors.New("the connection was closed; if this lasts, note that join needs the port of --grpc, not that of --bind")
		}
		j.Addr = host + ":" + access.GRPCPort
		j.log.Info("port " + access.GossipPort + " is for run --join; trying the usual port of --grpc, " + j.Addr)
		return j.ask(ctx)
	}
	if wire.KindOf(err) == wire.Timeout && connects(ctx, j.Addr) { // the TLS handshake has the first large packets
		return nil, errors.New("it accepts connections, but does not answer: that process hangs, or " + agent.MTUAdvice)
	}
	if err != nil && wire.KindOf(err) != wire.Rejected { // only an authenticated call is rejected
		return nil, err
	}
	return agent.AskToJoin(ctx, j.client, j.Addr)
}

// connects reports whether an address accepts a TCP connection.
func connects(ctx context.Context, addr string) bool {
	conn, err := (&net.Dialer{Timeout: askInterval}).DialContext(ctx, "tcp", addr)
	return err == nil && conn.Close() == nil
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
	o.Join = run.Seeds
	if run.resumed { // the others may have finished and exited
		o.ExpectFor = DefaultExpectFor
	}
	o.findPorts()
	guest := Guest{Invitation: run.Invitation, Parent: j.Runs.Run(job.Name, run.Run), Memory: run.Memory, Probes: j.probes}
	guest.Claimed = func(dir string) {
		run.Dir = dir
		j.log.Info(fmt.Sprintf("joining the run %s of %s", job.Name, j.Addr), "dir", dir)
	}
	guest.Met = func(p agent.Peers) {
		run.Memory = p.Memory
		run.met(p.Addrs)
		if err := j.record.write(run); err != nil {
			j.log.Warn("cannot record the addresses of the other nodes", "error", err)
		}
	}
	if j.Persists {
		guest.Bases.Dir = j.Runs.Bases()
	}

	var watcher sync.WaitGroup
	training, leave := context.WithCancel(ctx)
	replaced := false
	watcher.Go(func() {
		replaced = j.awaitOtherRun(training, guest.Run)
		leave()
	})
	result, err := RunGuest(training, job, o, guest, j.newReporter())
	leave()
	watcher.Wait()
	run.replaced = replaced
	if err == nil && result.Finished {
		j.finish(ctx, result)
	}
	result.Close(ctx)
	run.over = err == nil && result.Finished || errors.As(err, new(*train.FatalError)) || errors.Is(err, agent.ErrTooLate)
	if run.over {
		return errors.Join(err, j.record.remove())
	}
	if run.Stopped = err == nil || result.Stopped; run.Stopped {
		run.Memory = view.Memory{}
		return errors.Join(err, j.record.write(run))
	}
	return err
}

// finish reports a finished run, and deletes its copy of the data.
func (j *joiner) finish(ctx context.Context, result Result) {
	j.Finished(ctx, result)
	if err := startup.RemoveCopiedData(result.Dir); err != nil {
		j.log.Warn("cannot remove the copy of the data", "error", err)
	}
}

// awaitOtherRun returns true when the node at the address trains a different run, and false when ctx ends.
func (j *joiner) awaitOtherRun(ctx context.Context, current [32]byte) bool {
	for notify.Wait(ctx, nil, askInterval) {
		inv, _ := agent.AskToJoin(ctx, j.client, j.Addr) // that machine may be off
		if joining.Leaves(current, factsOf(inv)) {
			j.log.Info("another run has started at " + j.Addr + "; switching to it")
			return true
		}
	}
	return false
}

// invitedRun returns the run of an invitation from a host. earlier may be nil.
func invitedRun(inv *agent.Invitation, host string, earlier *joinedRun) (*joinedRun, error) {
	_, port, err := net.SplitHostPort(inv.Gossip) // before its first contact, a node only guesses its own IP address
	if err != nil {
		return nil, fmt.Errorf("the gossip address of %s: %w", host, err)
	}
	run := &joinedRun{Invitation: *inv, Seeds: []string{net.JoinHostPort(host, port)}}
	if earlier != nil && earlier.Run == inv.Run {
		run.Dir, run.Memory = earlier.Dir, earlier.Memory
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

// listenCommand returns the command that starts a run which can be joined at the port of addr.
func listenCommand(addr string) advice.Command {
	command := advice.Dlnode("train", "JOB").Switch("listen")
	if _, port, err := net.SplitHostPort(addr); err == nil && port != access.GRPCPort {
		command = command.Flag("grpc", ":"+port)
	}
	return command
}
