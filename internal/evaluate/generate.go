package evaluate

import (
	"context"
	"time"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/recipe"
)

// Generated describes the generation of the answers.
type Generated struct {
	Answers int
	Copied  int // how many of these answers came from other machines
	Took    time.Duration
}

// generate generates the answers of all models in one pass, and gives them to the models. It returns the examples, if they are requested.
func (e *evaluation) generate(ctx context.Context, models []model) (_ []scorecard.Example, err error) {
	var examples []recipe.Example
	data, split := e.set.task.Validation, "validation"
	if data == nil {
		data, split = e.set.task.Train, "train"
	}
	if e.examples && e.set.task.Outputs()[0].Kind == recipe.Chat {
		if examples, err = recipe.Examples(ctx, data); err != nil {
			return nil, err
		}
	}
	g, began := newGenerator(e.Team, e.meter), time.Now()
	for i := range models {
		models[i].answers = g
		if err := models[i].ask(ctx, examples); err != nil {
			return nil, err
		}
	}
	if err := g.run(ctx); err != nil {
		return nil, err
	}
	if e.Generated != nil && len(g.questions) > 0 {
		e.Generated(Generated{len(g.questions), g.copied, time.Since(began)})
	}
	return answered(examples, split, models), nil
}

// ask adds the prompts of the model's samples and of the examples to the model's generator.
func (m model) ask(ctx context.Context, examples []recipe.Example) error {
	for i, o := range m.task.Outputs() {
		m.output, m.labelAt = o, m.task.Objectives()[i].At
		requests, err := recipe.Requests(ctx, o, m)
		if err != nil {
			return err
		}
		for _, r := range requests {
			m.answers.add(m.set, r)
		}
	}
	for _, x := range examples {
		m.answers.add(m.set, x.Request)
	}
	return nil
}

// answered returns the examples with the replies of a model, and of its base if the base is the second model.
func answered(examples []recipe.Example, split string, models []model) (all []scorecard.Example) {
	for _, x := range examples {
		example := scorecard.Example{Split: split, Sample: x.Sample, Prompt: x.Question, Expected: x.Expected, Tuned: models[0].reply(x.Request)}
		if len(models) > 1 {
			example.Base = new(models[1].reply(x.Request))
		}
		all = append(all, example)
	}
	return all
}

func (m model) reply(r recipe.Request) scorecard.Reply {
	c := m.answers.to(m.set, r)
	return scorecard.Reply{Text: inference.Text(m.predictor(), r.Prompt, c.Tokens), Cut: !c.Ended}
}
