package main

import (
	"context"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/locate"
)

// modelHelp describes the first argument of the commands that run inference.
const modelHelp = checkpointHelp + "\nIt can also be a published model, as a directory or as OWNER/NAME on the Hugging Face Hub."

// loadForInference is like loadCheckpoint, but also accepts a published model.
func (m *Main) loadForInference(path string) (*checkpoint.Snapshot, string, error) {
	if !locate.IsPublished(path) {
		return m.loadCheckpoint(path)
	}
	var p *locate.Published
	if err := m.withDataEnv(context.Background(), func(ctx context.Context, env dataset.Env) (err error) {
		p, err = locate.LoadPublished(ctx, path, env)
		return err
	}); err != nil {
		return nil, "", err
	}
	for _, text := range p.Warnings {
		m.notef("warning: %s", text)
	}
	return p.Snapshot, p.Name, nil
}
