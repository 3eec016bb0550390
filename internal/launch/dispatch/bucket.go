package dispatch

import (
	"context"

	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
)

// The machines read a table in a bucket themselves. The client sends its address and its description, but neither its
// rows nor any credentials.

// bindTable enters a table that is read in place into a record that has none. It fails if the machines of the record
// read it from another place than this command.
func (r *record) bindTable(l *local) error {
	address := ""
	if probe := l.probe(); probe != nil {
		address = probe.Address
	}
	if len(r.Machines) > 0 && r.Table != address {
		const text = "the path of the data cannot change to or from a bucket while the run is on its machines: " +
			"restore it, or first stop the run:\n  %s"
		return run.Invalid(text, stopCommand(l.dir))
	}
	r.Table, r.Parts = address, l.task.Supply.Binding
	return nil
}

// probeOf returns nil unless a task reads a table in a bucket.
func probeOf(t *step.Task) *parts.Probe {
	table, _ := t.Supply.Cache.(*parts.Set)
	return table.Probe()
}

func (l *local) probe() *parts.Probe { return probeOf(l.task) }

// recordedParts returns the parts that the machines of a directory are bound to. No local checkpoint may list them yet.
func recordedParts(dir rundir.Dir) ([]byte, error) {
	rec, err := readRecord(dir)
	if rec == nil {
		return nil, err
	}
	return rec.Parts, nil
}

// probe returns why a machine cannot read the bucket of the work. It returns "" if it can, or if there is no bucket.
func (p plan) probe(ctx context.Context, machine host.Peer) (obstacle string, err error) {
	if p.source == nil || p.source.probe() == nil {
		return "", nil
	}
	err = machine.JSON(ctx, host.CallProbe, p.source.probe(), &obstacle)
	return obstacle, err
}

// accessAdvice says how machines get access to the bucket of the work. It returns "" if there is no bucket.
func (c *client) accessAdvice() string {
	const rule = "Each machine reads the bucket itself, and dlnode does not forward your credentials. "
	switch {
	case c.plan.source == nil || c.plan.source.probe() == nil:
		return ""
	case c.rec.Pods == nil:
		return rule + "On each host, put credentials that may list and read it into ~/.aws/credentials, " +
			"and any endpoint_url into ~/.aws/config"
	}
	return rule + "Create a Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and any AWS_ENDPOINT_URL, and add " +
		advice.Flag("bucket-secret", "NAME").String() + ", or name a service account in --kubernetes-patch"
}
