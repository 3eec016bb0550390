package dataset

import (
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/pairs"
	"github.com/dlnode/dlnode/internal/data/source"
)

// guessPairsOrLabeled reads a table as pairs for an embedding model, or as samples with a target column. Unless the user has chosen, it
// prefers pairs only if there is no target, or an unlikely one.
func guessPairsOrLabeled(ctx context.Context, rows Table, known Hints, env Env) (*Guess, error) {
	if known.Task == pairs.Retrieval || known.Task == pairs.Similarity {
		g, _, err := guessPairs(ctx, rows, known, env)
		return g, err
	}
	other, err := guessLabeled(ctx, rows, known, env)
	if known.Task != "" || known.Input != "text" {
		return other, err
	}
	known.Task = pairs.Retrieval
	g, survey, noPairs := guessPairs(ctx, rows, known, env)
	if noPairs != nil {
		if survey != nil && known.Embeds && errors.Is(err, guess.ErrNoTarget) {
			err = fmt.Errorf("%w\nFor retrieval: %w", err, noPairs)
		}
		return other, err
	}
	columns := g.Spec.(*Pairs).columns()
	switch {
	case err == nil && known.Target+known.Prompt == "" && survey.IsJudged(columns):
	case known.Prompt != "", err != nil && (columns.HaveUsualNames() || known.Embeds && errors.Is(err, guess.ErrNoTarget)):
		return g, nil
	case err == nil && columns.HaveUsualNames() && !hasHeader(other.Spec): // the other guess takes those names for a record
		return g, nil
	case err != nil || !known.Embeds:
	case survey.IsSearch(columns, targetOf(other.Spec)):
		task := "classification"
		if table, ok := other.Spec.(*CSV); ok && len(table.Texts) == 2 {
			task = "cross-encoder"
		}
		g.Notes = append(g.Notes, fmt.Sprintf("To predict column %s instead, use --task %s", targetOf(other.Spec), task))
		return g, nil
	case columns.HaveUsualNames() || survey.HasLongDocuments(columns):
		other.Notes = append(other.Notes, fmt.Sprintf("To train embeddings with which each %s finds its %s, use --task retrieval", columns.Query, columns.Document))
	}
	return other, err
}

// targetOf returns the target column of a guessed table, or "" if it has several.
func targetOf(table Spec) string {
	if texts, ok := table.(*TextCSV); ok {
		return texts.Label
	}
	return table.(*CSV).Target
}

// hasHeader reports whether the first row of a guessed table names its columns.
func hasHeader(table Spec) bool {
	if texts, ok := table.(*TextCSV); ok {
		return texts.Header
	}
	return table.(*CSV).Header
}

// guessPairs returns the guess for the task in the hints. survey is nil if the table cannot be read.
func guessPairs(ctx context.Context, rows Table, known Hints, env Env) (_ *Guess, survey *pairs.Survey, err error) {
	src, err := rows.records(env)
	if err != nil {
		return nil, nil, err
	}
	src.Skip = true // invalid rows are reported when the data is opened
	err = src.With(ctx, func(r *source.Records) (err error) {
		survey, err = pairs.Look(ctx, r)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	if rows.Header && survey.LacksHeader() {
		rows.Header = false
		return guessPairs(ctx, rows, known, env)
	}
	given := pairs.Columns{Query: known.Prompt, Document: known.Target}
	if known.Task == pairs.Similarity {
		given = pairs.Columns{Query: known.Prompt, Score: known.Target}
	}
	columns, err := survey.Guess(known.Task, given)
	if err != nil {
		return nil, survey, fmt.Errorf("%s: %w", rows.Path, err)
	}
	spec := newPairs()
	spec.Table = rows
	return &Guess{Spec: spec, Notes: []string{spec.adopt(columns, survey)}}, survey, nil
}

// adopt sets the columns, and describes their roles.
func (p *Pairs) adopt(c pairs.Columns, survey *pairs.Survey) string {
	p.Query, p.Document, p.Negatives, p.Score = c.Query, c.Document, c.Negatives, c.Score
	p.MaxScore = max(p.MaxScore, survey.MaxScore(c))
	if p.Score != "" {
		return fmt.Sprintf("Column %s, divided by %v, is taken for the cosine of columns %s and %s", p.Score, p.MaxScore, p.Query, p.Document)
	}
	return fmt.Sprintf("Column %s is taken for the queries, and column %s for the documents that they should find", p.Query, p.Document)
}

// within returns the spec for evaluating on a table, which may have other columns than that of the job, or those of the other task.
func (p *Pairs) within(ctx context.Context, w *setWriter, rows *source.Records) (*Pairs, error) {
	survey, err := pairs.Look(ctx, rows)
	if err != nil {
		return nil, err
	}
	columns, err := survey.Like(p.columns())
	own := *p
	own.TestSplit = 0
	roles := own.adopt(columns, survey)
	if own.Query != p.Query || own.Document != p.Document || own.Score != p.Score {
		w.Note("%s", roles)
	}
	return &own, err
}
