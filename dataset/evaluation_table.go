package dataset

import (
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// openTexts reads a table of texts.
func (o *Other) openTexts(ctx context.Context, env Env, t *TextCSV) (train, test Dataset, err error) {
	options := t.fitting(env)
	options.Given = tabular.Given{Features: t.features(o.Like.Preprocess.Text), Targets: givenTargets(o.Like)}
	if options.Given.Targets == nil {
		return nil, nil, errors.New("the model records neither classes nor the units of its label")
	}
	return decodeRecords(ctx, env, o, nil, func(ctx context.Context, w *setWriter, g *source.Records) error {
		if _, err := match.Columns(g.Header, false, t.Text, t.Label); err != nil {
			return fmt.Errorf("%w: specify the text and label columns with --on 'text_csv: {path: FILE, text: NAME, label: NAME}'", err)
		}
		return o.fillTable(ctx, env, w, g, options)
	})
}

// openRows reads a table of features. Images that are not next to the table are looked for in o.Directory.
func (o *Other) openRows(ctx context.Context, env Env, c *CSV) (train, test Dataset, err error) {
	options, images := c.options(env), pictureNames(o.Like.Preprocess.Table)
	options.Given = tabular.Given{Features: o.Like.Preprocess.Table, Targets: givenTargets(o.Like)}
	if len(o.Like.Labels) > 0 {
		options.Targets = mapped(o.Like.Labels, func(l Label) string { return l.Name })
	}
	if options.Given.Targets == nil { // numerics version 2 does not normalize its target
		options.Given.Targets = []tabular.GivenTarget{{Column: Column{Scale: 1}}}
	}
	return decodeRecords(ctx, env, o, c.hashImages(ctx, env, images), func(ctx context.Context, w *setWriter, g *source.Records) error {
		places, err := match.Columns(g.Header, false, append(images, options.TargetNames()...)...)
		if err != nil {
			return err
		}
		if len(images) > 0 && options.Directory == "" && !(tabular.Table{Records: g}).HasImage("", g.Rows(o.Part)[0], places[0]) {
			options.Directory = env.at(o.Directory)
		}
		return o.fillTable(ctx, env, w, g, options)
	})
}

// fillTable writes the rows of the requested split.
func (o *Other) fillTable(ctx context.Context, env Env, w *setWriter, g *source.Records, options tabular.Options) error {
	options.Given.Evaluation, options.Given.Part = true, o.Part
	if name := options.SampleWeight; name != "" && match.Column(g.Header, name) < 0 {
		w.Note("the table has no column %s, so every sample has the weight 1", name)
		options.SampleWeight = ""
	}
	err := fillTable(ctx, env, w, g, options, func(r *tabular.Fitted) Info {
		info := o.info()
		if info.Preprocess.MultiLabel() {
			info.setLabels(r.ClassNames())
		}
		return info
	})
	if classes := options.Given.Targets[0].Classes; err == nil && classes != nil && len(o.Like.Labels) == 0 {
		copy(classes.Counts, w.parts[0].counts)
		return classes.Report(w.Log)
	}
	return err
}
