package locate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/job"
)

// peek is like Model, but neither downloads nor merges, so the result may have no files. It returns nil if the model is not on this
// machine or can't be read, which only a caller that needs its files has to report.
func peek(ctx context.Context, name string, env dataset.Env) *hub.Model {
	env.Offline = true
	m, err := models{env: env, peeking: true}.open(ctx, name)
	if err != nil {
		return nil
	}
	return m
}

// digestOf returns the digest of a model, or "" if its files are not on this machine.
func digestOf(ctx context.Context, name string, env dataset.Env) (digest string) {
	if m := peek(ctx, name, env); m != nil {
		digest, _ = m.Digest(ctx) // as in peek
	}
	return digest
}

// Doubts returns the warnings for a run that starts from a model.
func Doubts(ctx context.Context, name string, env dataset.Env) []string {
	if m := peek(ctx, name, env); m != nil {
		return m.Doubts
	}
	return nil
}

// A Match is the result of comparing a model with the base of a run.
type Match int

// The results of MatchBase.
const (
	Assumed    Match = iota // it has the base's name, and is absent or on the Hub
	Unverified              // it has the base's name, but the run records no digest
	Same                    // it has the base's content, under any name
	Replaced                // it has the base's name, and other content
	Other
)

// MatchBase compares a model with the base of a run, whose canonical job is given. It also returns the name of that base, or "" if the
// run has none.
func MatchBase(ctx context.Context, model string, run []byte, env dataset.Env) (_ Match, name string) {
	stored, err := job.Restore(run)
	if err != nil {
		return Other, ""
	}
	base, err := family.OriginOf(stored)
	if err != nil {
		return Other, ""
	}
	m, digest := peek(ctx, model, env), ""
	if m != nil && base.Digest != "" {
		digest, _ = m.Digest(ctx) // as in peek
	}
	switch {
	case digest != "" && digest == base.Digest && (m.Modelfile.System == base.System || numerics.LiteralGGUF.In(stored.Numerics)):
		return Same, base.Name
	case (&job.Pretrained{From: model}).Name() != base.Name:
		return Other, base.Name
	case digest != "":
		return Replaced, base.Name
	case base.Digest == "" && m != nil && m.IsLocal():
		return Unverified, base.Name
	}
	return Assumed, base.Name
}

// ExpandedAs is like job.Maths.ExpandedAs, and also recognizes a base that has been renamed.
func ExpandedAs(ctx context.Context, m job.Maths, run []byte, env dataset.Env) job.Maths {
	if m = m.ExpandedAs(run); !m.NeedsExpansion() {
		return m
	}
	from := m.Pretrained.From
	if match, name := MatchBase(ctx, from, run, env); match == Same {
		m.Pretrained = new(*m.Pretrained)
		m.Pretrained.From = name
		m = m.ExpandedAs(run)
		m.Pretrained.From = from
	}
	return m
}

// identify returns the newest model of a run, without files. Its digest is the SHA-256 that the run prints.
func (c *Checkpoints) identify(name string) (*hub.Model, error) {
	for _, e := range slices.Backward(c.Entries) {
		finished, err := c.isFinal(e)
		if err != nil {
			continue // LoadNewest reports a corrupt checkpoint
		}
		whole, err := e.Manifest.Whole()
		if err != nil {
			continue // likewise
		}
		m := &hub.Model{Name: name, KnownDigest: checkpoint.Hash(whole.ModelDigest()).String()}
		if !finished {
			m.Doubts = []string{fmt.Sprintf("the base %s is an unfinished run, at step %d", name, e.Manifest.Step)}
		}
		return m, nil
	}
	return nil, fmt.Errorf("no intact checkpoint in %s", c.Path)
}

// isFinal reports whether a checkpoint holds the final model of its run. It reads no tensors.
func (c *Checkpoints) isFinal(e checkpoint.Entry) (bool, error) {
	i := slices.IndexFunc(e.Manifest.Files, func(f checkpoint.FileSum) bool { return f.Name == "meta.json" })
	if e.Err != nil || i < 0 {
		return false, cmp.Or(e.Err, fs.ErrNotExist)
	}
	r, err := c.Store.OpenFile(e, e.Manifest.Files[i])
	if err != nil {
		return false, err
	}
	defer r.Close()                 // read-only
	var state struct{ Next string } // see step.Meta
	err = json.NewDecoder(r).Decode(&state)
	return state.Next == "finish" || state.Next == "done", err
}
