package web

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// peers holds what gossip doesn't carry about the other nodes: the URLs of their pages, their devices, and their
// step times by phase. Each node is polled when it appears, so that its page can fail over to this one. While the page
// is open, the nodes are polled one at a time, which costs the same in a cluster of any size.
type peers struct {
	ask  func(ctx context.Context, addr string) (*train.Status, error)
	news notify.Signal // there may be a node to poll

	mu       sync.Mutex
	present  []train.MemberStatus // the other nodes of the newest Status
	reported map[uint64]peer      // by incarnation
	seen     map[string]bool      // addresses of pages, also of nodes that have died
	watched  bool                 // the page was read since the last poll
}

// peer is what a node has reported about itself.
type peer struct {
	page   string // "" if it has not answered yet, or has none
	state  string
	phases *train.PhaseMillis
	device *report.Device
	asked  time.Time

	progress train.Progress
}

const (
	askEvery   = 2 * time.Second // minimum interval between two polls of one node
	askTimeout = 2 * time.Second
)

func newPeers(ask func(context.Context, string) (*train.Status, error)) *peers {
	return &peers{
		ask: ask, news: notify.NewSignal(),
		reported: map[uint64]peer{}, seen: map[string]bool{},
	}
}

// sameNodes reports whether two statuses are of the same nodes in the same roles.
func sameNodes(a, b *train.Status) bool {
	same := func(a, b train.MemberStatus) bool {
		return a.Incarnation == b.Incarnation && a.Role == b.Role && a.Self == b.Self
	}
	return slices.EqualFunc(a.Members, b.Members, same) && slices.EqualFunc(a.Others, b.Others, same)
}

// changed updates the list of nodes.
func (p *peers) changed(s *train.Status) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.present = slices.DeleteFunc(slices.Concat(s.Members, s.Others), func(m train.MemberStatus) bool { return m.Self })
	reported := map[uint64]peer{}
	for _, m := range p.present {
		reported[m.Incarnation] = p.reported[m.Incarnation]
	}
	p.reported = reported
	p.news.Send()
}

// refresh records that the page is being read.
func (p *peers) refresh() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watched = true
	p.news.Send()
}

// run asks other nodes until ctx ends.
func (p *peers) run(ctx context.Context) {
	for ctx.Err() == nil {
		switch m, found, unknown := p.next(time.Now()); {
		case found:
			p.poll(ctx, m)
		case unknown:
			notify.Wait(ctx, p.news, askEvery)
		default:
			notify.Wait(ctx, p.news, 0)
		}
	}
}

// next chooses the node with the oldest answer. Unless the page is being read, it chooses only among nodes that have never answered;
// unknown reports whether there are any.
func (p *peers) next(now time.Time) (m train.MemberStatus, found, unknown bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	oldest := now.Add(-askEvery)
	for _, other := range p.present {
		reported := p.reported[other.Incarnation]
		unknown = unknown || reported.state == ""
		if (reported.state == "" || p.watched) && !reported.asked.After(oldest) {
			m, found, oldest = other, true, reported.asked
		}
	}
	if found && p.reported[m.Incarnation].state != "" {
		p.watched = false
	}
	return m, found, unknown
}

// poll requests the status of a node.
func (p *peers) poll(ctx context.Context, m train.MemberStatus) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	s, err := p.ask(ctx, m.Addr)
	p.mu.Lock()
	defer p.mu.Unlock()
	reported := p.reported[m.Incarnation]
	reported.asked = time.Now()
	if err == nil && s.Incarnation == m.Incarnation { // else it starts, or has just died
		reported.page, reported.state, reported.phases = s.HTTP, s.State, &s.Phases
		reported.progress, reported.device = s.Progress, s.Device
		p.seen[s.HTTP] = true
	}
	if _, present := p.reported[m.Incarnation]; present {
		p.reported[m.Incarnation] = reported
	}
}

// knows reports whether a page is, or was, that of a node.
func (p *peers) knows(page string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return page != "" && p.seen[page]
}

// newestProgress returns the most advanced progress that a training node has reported, or own if none is ahead of it.
func (p *peers) newestProgress(own train.Progress) train.Progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, reported := range p.reported {
		if reported.progress.World > 0 && reported.progress.Transition > own.Transition {
			own = reported.progress
		}
	}
	return own
}

// pages returns the URLs of the pages of all live nodes, starting with this one.
func (p *peers) pages(s *train.Status) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := []string{s.HTTP}
	for _, m := range p.present {
		if page := p.reported[m.Incarnation].page; page != "" {
			all = append(all, page)
		}
	}
	return all
}

// nodes returns all nodes of a status: the members of the view by rank, then the others, then those that were lost.
// A name is listed once, although a restarted node has two incarnations until the death of the first is noticed.
func (p *peers) nodes(s *train.Status) (all []observe.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var total float64
	for _, m := range s.Members {
		total += m.Speed
	}
	members := slices.SortedFunc(slices.Values(s.Members), func(a, b train.MemberStatus) int { return a.Rank - b.Rank })
	listed := map[string]bool{}
	for _, m := range slices.Concat(members, s.Others, s.Lost) {
		if listed[m.Node] {
			continue
		}
		listed[m.Node] = true
		reported := p.reported[m.Incarnation]
		if m.Self {
			reported.state, reported.phases, reported.device = s.State, &s.Phases, s.Device
		}
		n := observe.Node{Name: m.Node, Role: m.Role, Zone: m.Zone, Rank: m.Rank, Speed: m.Speed, Self: m.Self, State: reported.state, Phases: reported.phases, Lag: m.Lag}
		n.Incarnation, n.Device = m.Incarnation, reported.device
		if i := slices.IndexFunc(s.Holdings, func(h report.Holding) bool { return h.Node == m.Node }); i >= 0 && len(s.Holdings) > 1 {
			n.Holding = &s.Holdings[i]
		}
		if m.Rank >= 0 && total > 0 {
			n.Share = m.Speed / total
		}
		all = append(all, n)
	}
	return all
}
