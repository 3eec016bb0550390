package agent

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/socket"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// load opens the checkpoint directory and returns the latest valid state, or the initial state of the task.
func (a *agent) load(ctx context.Context) (*step.State, error) {
	if err := a.checkMemory(); err != nil {
		return nil, err
	}
	saver, err := newSaver(a)
	if err != nil {
		return nil, err
	}
	a.saver = saver
	if err := a.resumeNumerics(ctx); err != nil {
		return nil, err
	}
	a.hostTask = a.task
	if a.task, err = a.onCard(a.hostTask); err != nil {
		return nil, err
	}
	if err := a.beginNight(); err != nil {
		return nil, err
	}
	a.reportFork()
	if err := a.restore(ctx); err != nil {
		return nil, err
	}
	if versions, err := saver.store.Versions(a.task.Trajectory); err != nil {
		return nil, err
	} else if len(versions) > 0 { // they may share tensors with an initial state that was deleted
		a.keepStart()
	}
	state, err := replica.LoadState(a.task, saver.store, func(e report.Event) {
		e.Time = time.Now()
		if e.EventKind() == report.EventCorrupt {
			a.Report(e)
		} else {
			a.Record(e)
		}
	})
	if err != nil {
		return nil, err
	}
	if a.cfg.Accepted != nil {
		a.cfg.Accepted(ctx, a.hostTask)
	}
	if a.task.HeldBytes() > step.LargeState { // only the first checkpoint needs to wait for a large base
		saver.prepare = a.keepStart
	} else {
		a.keepStart()
	}
	return state, nil
}

// keepStart writes the initial state of a fork, unless the store has it.
func (a *agent) keepStart() {
	if err := a.task.KeepStart(a.saver.store); err != nil && !errors.Is(err, errAbandoned) {
		a.log.Warn("the initial state of the fork could not be written; to resume, repeat --fork", "error", err)
	}
}

// resumeNumerics switches the task to the numerics version of a run in the directory that differs in nothing else.
func (a *agent) resumeNumerics(ctx context.Context) error {
	runs, err := a.saver.store.Trajectories()
	if err != nil || slices.ContainsFunc(runs, func(r checkpoint.Run) bool { return r.ID == a.task.Trajectory }) {
		return err
	}
	for _, r := range runs {
		version := job.NumericsOf(r.Job)
		if version == numerics.Of(a.task.Job.Numerics) {
			continue
		}
		continues := func(t *step.Task) bool { return t.Trajectory == r.ID || t.Earlier(r.ID, r.Job) != nil }
		t, err := a.task.WithNumerics(version)
		if err != nil {
			continue
		}
		// A Go program has opened the data, by the newest rules.
		if !continues(t) && a.cfg.Rebuild == nil && a.cfg.FromPeers == nil {
			t = reread(ctx, t, continues)
		}
		if continues(t) {
			a.task = t
			return nil
		}
	}
	return nil
}

// reread returns a task whose files are read again by the rules of its numerics version, if that one is wanted, and otherwise t.
func reread(ctx context.Context, t *step.Task, wanted func(*step.Task) bool) *step.Task {
	env := dataset.Env{Offline: true}
	if t.Job.Pretrained != nil {
		env.Fitted = dataset.PreprocessingOf(t.Train.Info())
	}
	train, test, err := task.OpenData(ctx, new(*t.Job), env)
	if err != nil {
		return t
	}
	if again, err := step.Fork(t.Job, train, test, t.ForkStart()); err == nil && wanted(again) {
		return again
	}
	_ = dataset.Close(train, test) // they were only read
	return t
}

// start joins the cluster with state s. After an error the caller must call stop.
func (a *agent) start(s *step.State) error {
	a.loadBase(s)
	if err := a.listen(); err != nil {
		return err
	}
	a.freeMemory()
	a.engine = step.NewNodeEngine(a.task, a.cfg.Threads, a.plannedWorld(), a.observerBytes())
	a.logMemory()
	a.reads = a.newRetrier("read the data", isUnreadable)
	a.engine.SetRetry(a.reads.retry)
	a.engine.SetClock(func() time.Duration { return time.Since(a.started) })
	if f := a.cfg.Flip; f.ActiveIn(a.returns) && f.InGradients() {
		a.engine.InjectFault(f.GradientFault(&a.faultInjected))
	}
	if a.task.ReadsRemoteShards() {
		a.engine.SetBorrow(a.borrow)
	}
	if a.task.MayWaitForData() {
		a.peers.restrict(a.task.Trajectory)
		if a.cfg.firstNode == nil { // siblings share its cache
			a.task.Supply.Cache.BorrowFrom(a.peers.lendRows)
		}
	}
	if a.task.Supply.Groups > 0 {
		a.epochEnded = make(chan struct{}, 1)
		a.calls.Go(func() { a.copyTestRows(a.ctx) })
	}
	a.relayData()
	a.pool = step.NewPool(a.engine)
	a.saver.start(a.task.Job.Checkpoint.Keep)
	a.self = a.newFact()
	a.self.Trajectory, a.self.Transition, a.self.Step = a.task.Trajectory, s.Transition, s.Step
	a.self.Scores, a.self.Data = a.cfg.Scoring != nil, a.firstDataCopy()
	a.self.Founder, a.self.Room = a.isFounder() || a.cfg.wasFounder, uint32(a.heldUnits)
	a.beginDataCopy()
	expect, expectFor := a.expectation()
	a.host = replica.NewHost(replica.HostConfig{
		Task: a.task, Self: a.self, MinNodes: a.cfg.MinNodes, Expect: expect, ExpectFor: expectFor,
		StateWait: a.cfg.WaitForState, Earlier: a.cfg.Earlier.Memory, Returned: a.returns > 0,
		Await: a.waitsForOthers(s), Each: a.pool.ParallelFor, Sums: a.engine.Sums(), Even: a.cfg.Even, Stay: a.cfg.Stay, Base: a.base.state(),
		Standby: a.mayStandBy(), Store: a.saver.store, Donor: a.donor,
		EpochEnded: a.watchEpochs(), WithoutGradient: a.cfg.WithoutGradient,
		OfferEpoch: a.epochOfferer(), Feed: a.openFeed(), CanResume: a.cfg.canResume, Interrupted: a.cfg.Interrupted,
	}, s, a)
	a.self.Finished = a.host.Node().Ended()
	a.server.setPong(a.host, a.group) // from now on, the server handles calls
	if err := a.announce(); err != nil {
		return err
	}
	a.updateStatus(time.Now())
	a.cfg.Past.node.Store(a)
	isNew := s.Transition == 0
	a.calls.Go(func() { a.awaitJoined(isNew) })
	if a.cfg.AllLosses {
		a.calls.Go(func() { a.keepBackfilling(a.ctx) })
	}
	if a.task.Backbone != nil && !a.task.Sharded() { // with shards, a node needs only the features that it computes
		a.calls.Go(func() { a.copyFeatures(a.ctx) })
	}
	a.calls.Go(func() { a.replicateData(a.ctx) })
	if a.cfg.Met != nil {
		a.calls.Go(func() { a.reportPeers(a.ctx) })
	}
	a.report.journal.Write(journal.Record{
		T: "start", Time: time.Now(), Node: a.self.ID, Incarnation: a.self.Incarnation, Transition: s.Transition, Step: s.Step,
		Text: hex.EncodeToString(a.task.Trajectory[:]), Job: a.task.Job.Name,
		Epochs: a.task.Epochs(), Steps: a.task.TotalSteps(),
		PositiveClass: a.task.PositiveText(), Tokens: a.task.PredictsTokens(), Night: journal.NightOf(a.task),
	})
	a.report.periods(time.Now(), s.Periods)
	a.sendReady()
	a.nameCard()
	return nil
}

// mayStandBy reports false if the node has siblings. Only it reports their steps, for which a writer may wait.
func (a *agent) mayStandBy() bool { return !a.cfg.NoStandby && !a.lacksCopies && a.localNodes == 1 }

// isFounder reports whether this incarnation has no other nodes to look for.
func (a *agent) isFounder() bool { return len(a.cfg.Gossip.Join) == 0 && a.cfg.Gossip.Discover == nil }

// waitsForOthers reports whether the first step waits indefinitely for another node. Otherwise a mistyped address would make a node train a
// new run alone. An explicit --min-nodes 1 allows that.
func (a *agent) waitsForOthers(s *step.State) bool {
	if a.cfg.wasFounder && a.returns == 0 { // its last peers may be gone; only an expelled node depends on them
		return false
	}
	return len(a.cfg.Gossip.Join) > 0 && a.cfg.ExpectFor == 0 && a.cfg.MinNodes != 1 && s.Transition == 0
}

// listen starts the server, if it is not running yet.
func (a *agent) listen() error {
	if a.server.rpc != nil {
		return nil
	}
	addr, err := a.serverAddr()
	if err != nil {
		return err
	}
	l, err := listenOn(addr)
	if err != nil {
		return listenError(addr, err)
	}
	if at, ok := l.Addr().(*net.TCPAddr); ok && !at.IP.IsLoopback() {
		if err := a.cfg.mayExpose(l.Addr().String()); err != nil {
			return errors.Join(err, l.Close())
		}
	}
	a.client = rpc.NewClient(rpc.ClientConfig{
		TLS: a.cfg.TLS, TrustUser: a.cfg.TLS != nil, Log: a.log, CallTimeout: a.cfg.patience,
	})
	a.peers = newPeerData(a.client, a.log)
	a.server.serve(l, a.cfg.TLS, a.log)
	return nil
}

// listenOn is like net.Listen, which maps [::] to 0.0.0.0 and so fails on an IPv6-only machine.
func listenOn(addr string) (net.Listener, error) {
	if at, err := netip.ParseAddrPort(addr); err == nil {
		return net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at))
	}
	return net.Listen("tcp", addr)
}

// serverAddr returns the address to listen on.
func (a *agent) serverAddr() (string, error) {
	if a.cfg.GRPC == "" {
		ip, err := a.cfg.Gossip.BindIP()
		return net.JoinHostPort(ip.String(), "0"), err
	}
	return anyAddr(a.cfg.GRPC)
}

// anyAddr replaces an empty or unspecified host by this machine's wildcard address.
func anyAddr(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = cluster.AnyIP().String()
	}
	return net.JoinHostPort(host, port), err
}

// newFact describes this node without a run.
func (a *agent) newFact() view.Fact {
	return view.Fact{ID: a.cfg.Gossip.Name, Incarnation: a.cfg.Gossip.Incarnation, Addr: a.advertisedAddr(), Zone: a.cfg.Zone}
}

// advertisedAddr returns the address under which other nodes reach the server.
func (a *agent) advertisedAddr() string {
	if a.cfg.AdvertiseGRPC != "" {
		return a.cfg.AdvertiseGRPC
	}
	addr := a.server.rpc.Addr()
	host, port, err := net.SplitHostPort(addr)
	if err != nil || !net.ParseIP(host).IsUnspecified() {
		return addr
	}
	if ip := a.ip.Load(); ip != nil {
		host = ip.String()
	} else if ip, err := a.cfg.Gossip.AdvertiseIP(); err == nil {
		host = ip.String()
	}
	return net.JoinHostPort(host, port)
}

// reached is called by gossip with the IP address at which other nodes reach this one. It returns the server's address.
func (a *agent) reached(ip netip.Addr) string {
	a.ip.Store(&ip)
	addr := a.advertisedAddr()
	a.queue.post(func() {
		if a.self.Addr != addr {
			a.self.Addr = addr
			a.host.Readdressed(addr)
			a.sendReady()
		}
	})
	return addr
}

// announce sends self to the other nodes by gossip, which it starts if it is not running yet.
func (a *agent) announce() (err error) {
	if a.gossip != nil {
		a.gossip.Update(a.self)
		return nil
	}
	cfg := a.cfg.Gossip
	cfg.Reached, cfg.Exited, cfg.Nodes = a.reached, a.endIfTooLate, a.expectedNodes()
	a.gossip, err = a.cfg.port.startGossip(cfg, func(cfg cluster.Config) (*cluster.Gossip, error) {
		return cluster.Start(cfg, a.self, a.onGossip)
	})
	return err
}

// onGossip runs on a goroutine of gossip.
func (a *agent) onGossip(e cluster.Event) {
	up := e.Kind == cluster.Up || e.Kind == cluster.Update
	if up {
		a.peers.up(e.Fact)
	} else {
		a.peers.down(e.Fact)
		a.endIfTooLate(e.Fact)
	}
	if up && e.Fact.Stopped && e.Fact.ID != a.cfg.Gossip.Name {
		a.server.stopIfIn(e.Fact.Trajectory)
	}
	if up && e.Fact.ID == a.cfg.Gossip.Name {
		return // an earlier process of this node, or one that checkName will end: neither counts as a node to train with
	}
	a.queue.post(func() {
		if up {
			a.host.Up(e.Fact)
		} else {
			a.host.Down(e.Fact, e.Kind == cluster.Left)
		}
	})
}

// awaitJoined waits until gossip has found another node or there is none to find, and then lets the Host begin. From time to
// time it reports which addresses were tried. isNew means that the node has no step yet.
func (a *agent) awaitJoined(isNew bool) {
	for wait := a.firstReportAfter(time.Second); ; wait = min(3*wait, time.Minute) {
		ctx, cancel := context.WithTimeout(a.ctx, wait)
		err := a.gossip.Joined(ctx)
		cancel()
		switch {
		case a.ctx.Err() != nil:
			return
		case err == nil:
			if err := a.checkName(isNew); err != nil {
				a.queue.post(func() { a.host.Abort(err) })
				return
			}
			a.losses.miss(allSteps) // which the other nodes completed earlier
			a.queue.post(func() {
				a.unanswered = ""
				a.host.Joined()
			})
			return
		case isPermanent(err):
			a.queue.post(func() { a.host.Abort(err) })
			return
		}
		a.queue.post(func() { a.reportUnanswered(err) })
	}
}

// supervisedStart is the time that nodes which are started together may need until all of them answer.
const supervisedStart = 10 * time.Second

// firstReportAfter returns how long this node waits before it warns that others are missing. usual is that time for a
// node whose user may have forgotten to start them.
func (a *agent) firstReportAfter(usual time.Duration) time.Duration {
	if a.cfg.Supervised {
		return supervisedStart
	}
	return usual
}

// isPermanent reports whether another attempt to join would fail in the same way.
func isPermanent(err error) bool {
	return errors.Is(err, cluster.ErrSecret) || errors.Is(err, cluster.ErrLoopback)
}

// reportUnanswered reports that no other node answers, and what this one does about it.
func (a *agent) reportUnanswered(err error) {
	if a.host.Node().Ended() {
		return // it needs no others
	}
	text := err.Error()
	if failed, ok := errors.AsType[*cluster.JoinError](err); ok {
		a.unanswered = failed.Tried()
		v, _ := a.host.Node().View()
		text = unansweredText(failed, v != nil, a.waitsForOthers(a.host.Node().State()), cmp.Or(a.cfg.MinNodes, a.task.Job.MinNodes))
		if a.cfg.Gossip.Discover != nil {
			if len(failed.Tries) == 0 {
				return // the first attempts are still running
			}
			text = "no other node answers at its published address: " + a.unanswered + ". If this lasts, allow connections between the hosts, or choose a network with --bind"
		} else if a.cfg.Supervised && a.cfg.ExpectFor > 0 { // launch, not the user, has set --join and --expect-for
			text = "no other node answers yet: " + a.unanswered + ". They may still be loading, and can join later"
		}
		text += adviceOn(failed.Tries)
	}
	a.Report(report.Event{Time: time.Now(), Kind: string(report.EventUnreachable), Text: text})
}

// adviceOn returns a sentence to append about the first attempt to join that the network has kept from its node, or "".
func adviceOn(tries []cluster.Try) string {
	for _, try := range tries {
		if advice := socket.Local.ConnectAdvice(try.Err.Error()); advice != "" {
			return fmt.Sprintf(". As for %v: %s", try, advice)
		}
	}
	return ""
}

// unansweredText lists the addresses that were tried and says what happens next: the node is already training, waits indefinitely, or waits
// for minNodes nodes.
func unansweredText(failed *cluster.JoinError, trains, waits bool, minNodes int) string {
	waiting := "waiting for another node, since none answers at the addresses of --join: " + failed.Tried() + ". "
	switch {
	case trains:
		return "no other node answers at the addresses of --join: " + failed.Tried() + ". This node trains without them; they can join it later"
	case !waits && minNodes > 1:
		return waiting + fmt.Sprintf("Training resumes when there are %d nodes (min_nodes). If the others have finished the run, start this node with "+
			"--min-nodes 1: it finishes the run alone and produces the same model", minNodes)
	case !waits:
		return waiting + "After --expect-for (10s by default), this node trains without them; they can join it later"
	case failed.FoundItself():
		return waiting + "Training starts without them soon, since this node is itself a --join address; they can join it later"
	}
	return waiting + "Training starts when one answers. If the others have finished the run, or to train alone, start this node with --min-nodes 1"
}

// sendReady sends the addresses of this node to the parent process.
func (a *agent) sendReady() {
	a.report.parent.send(report.Line{Ready: new(a.ready())})
}

func (a *agent) ready() report.Ready {
	r := report.Ready{Node: a.self.ID, Incarnation: a.self.Incarnation, PID: os.Getpid(), GRPC: a.self.Addr, Gossip: a.gossip.Addr(), HTTP: pageAddr(a.cfg.HTTP, a.self.Addr)}
	if a.task != nil {
		r.Trajectory = hex.EncodeToString(a.task.Trajectory[:])
	}
	return r
}

// pageAddr returns the URL of the live page, with a wildcard host replaced by the host of the gRPC server.
func pageAddr(page, grpc string) string {
	host, _, err := net.SplitHostPort(grpc)
	if err != nil {
		return page
	}
	return pageAt(page, func() string { return host })
}

// pageAt replaces a wildcard host in a URL.
func pageAt(page string, host func() string) string {
	at, err := url.Parse(page)
	if err != nil {
		return page
	}
	if net.ParseIP(at.Hostname()).IsUnspecified() {
		at.Host = net.JoinHostPort(host(), at.Port())
	}
	return at.String()
}

// pageOutside returns Config.HTTP. If the nodes communicate on loopback, it replaces a wildcard host by this machine's external address.
func (cfg Config) pageOutside() string {
	if ip, err := cfg.Gossip.BindIP(); err != nil || !ip.IsLoopback() {
		return cfg.HTTP
	}
	return pageAt(cfg.HTTP, func() string {
		outside := cfg.Gossip
		outside.Bind, outside.Insecure = netip.AddrPortFrom(cluster.AnyIP(), 0).String(), true
		ip, err := outside.AdvertiseIP()
		if err != nil {
			return cluster.AnyIP().String() // the configuration has an error, which ends the node
		}
		return ip.String()
	})
}
