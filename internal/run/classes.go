package run

import (
	"context"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// SourcePreprocessing returns the preprocessing of the initial weights of a job, or nil if they have none.
func SourcePreprocessing(j *job.Job) (*dataset.Preprocessing, error) {
	s, err := sourceOf(j, nil)
	if s == nil {
		return nil, err
	}
	return s.pre, nil
}

// NewClasses returns the classes in the training set of a job that a model with the given preprocessing lacks.
func NewClasses(ctx context.Context, j *job.Job, model *dataset.Preprocessing, env dataset.Env) ([]string, error) {
	env.Fitted = model.WithoutLabels()
	train, test, err := task.OpenData(ctx, j, env)
	if err != nil {
		return nil, err
	}
	var unknown []string
	for _, own := range targetsOf(preprocessingOf(train)) {
		for _, known := range targetsOf(model) {
			if known.Name != own.Name || known.Names == nil {
				continue
			}
			classes := match.NewClasses(known.Names, 0)
			for _, class := range own.Names {
				if classes.Find(class) < 0 {
					unknown = append(unknown, class)
				}
			}
		}
	}
	return unknown, dataset.Close(train, test)
}
