package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/pairs"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Pairs reads a table for fine-tuning a published text encoder as an embedding model. Each row is one sample: a query with its right
// document and optional negatives, or two texts with a score. The model embeds each text on its own. All rows of a query fall on one side
// of a split.
type Pairs struct {
	Table          `yaml:",inline"`
	Query          string   `yaml:"query" json:"query"`                                         // column of the query, or of the first text
	Document       string   `yaml:"document" json:"document"`                                   // column of the right document or of a list of them, or of the second text
	Negatives      []string `yaml:"negatives,omitempty" json:"negatives,omitempty"`             // columns of wrong documents or of lists of them; a value may be missing
	Score          string   `yaml:"score,omitempty" json:"score,omitempty"`                     // column of the similarity of the two texts; without it, every pair is a match
	MaxScore       float64  `yaml:"max_score" json:"max_score"`                                 // the score that stands for a cosine of 1
	MaxDocuments   int      `yaml:"max_documents" json:"max_documents"`                         // number of documents of a row that are used, the right ones first
	MaxLen         int      `yaml:"maxlen" json:"maxlen"`                                       // number of tokens to which each text is truncated; 0 means that of the model
	QueryPrompt    string   `yaml:"query_prompt,omitempty" json:"query_prompt,omitempty"`       // text before each query, or before both scored texts; by default that of the model
	DocumentPrompt string   `yaml:"document_prompt,omitempty" json:"document_prompt,omitempty"` // text before each document; by default that of the model
}

// Prompts are what an embedding model expects before the texts of a search. Other texts get the prompt of its tokenizer.
type Prompts struct {
	Query    string `json:"query,omitempty"`
	Document string `json:"document,omitempty"`
}

// Embeds reports whether the steps are those of an embedding model, which reads [Pairs]. p may be nil.
func (p *Preprocess) Embeds() bool { return p != nil && p.Text != nil && p.Prompts != nil }

// Texts returns the number of texts in a sample of [Pairs], whose shape is [texts, tokens]. It is 0 for other samples.
func (i Info) Texts() int {
	if !i.Preprocess.Embeds() || len(i.Input) != 2 {
		return 0
	}
	return i.Input[0]
}

func newPairs() *Pairs {
	return &Pairs{Table: tableDefaults(), Query: "query", Document: "document", MaxScore: 1, MaxDocuments: 8}
}

// Kind returns "pairs".
func (*Pairs) Kind() string { return "pairs" }

func (p *Pairs) descriptor() descriptor {
	d := p.describe()
	d.Set = trait.Set{Samples: trait.Pairs, Length: &p.MaxLen, Prompt: p.Query, Fields: p.jobFields}
	d.open, d.adopts, d.rows = p.open, allIf((*Preprocess).Embeds), p.tableSource
	d.forPath, d.openFor, d.detect, d.rank = p.forPath, p.openFor, detectPairs, pairedTexts
	return d
}

func (p *Pairs) jobFields(bool) trait.Fields {
	f := p.fields()
	f.Add("query", p.Query, "")
	f.Add("document", p.Document, "")
	f.Add("negatives", p.Negatives, "documents that the query should not find")
	f.Add("maxlen", p.MaxLen, truncationComment)
	if p.Score != "" {
		f.Add("score", p.Score, "")
		f.Add("max_score", p.MaxScore, "stands for a cosine of 1")
	} else {
		f.Suggest(`query_prompt: "query: " # if the model's card asks for prompts that its files lack, as that of E5 does`)
		f.Suggest(`document_prompt: "passage: "`)
	}
	addSplit(&f, p.TestSplit, p.OnBroken)
	return f
}

// Validate implements [Spec].
func (p *Pairs) Validate() error {
	const mostDocuments = 1024
	return errors.Join(p.check(),
		field.Given("query", p.Query, "the name of a column"),
		field.Check(p.Document != "" && p.Document != p.Query, "document", p.Document, "the name of another column"),
		field.Check(p.Score == "" || len(p.Negatives) == 0, "negatives", p.Negatives, "none when score is set"),
		field.Check(p.Score == "" || p.DocumentPrompt == "", "document_prompt", p.DocumentPrompt, "none when score is set"),
		field.Check(p.MaxScore > 0 && p.MaxScore <= math.MaxFloat32, "max_score", p.MaxScore, "a number above 0"),
		field.Between("max_documents", p.MaxDocuments, 1, mostDocuments),
		field.Between("maxlen", p.MaxLen, 0, maxSequence))
}

func (p *Pairs) columns() pairs.Columns {
	return pairs.Columns{Query: p.Query, Document: p.Document, Negatives: p.Negatives, Score: p.Score}
}

func (p *Pairs) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	if env.Fitted == nil {
		return nil, nil, errors.New("the job needs a pretrained text encoder, and the loss multiple_negatives_ranking or cosine_squared_error")
	}
	tokenizer, prompts := *env.Fitted.Preprocess.Text, *env.Fitted.Preprocess.Prompts
	tokenizer.MaxLen = cmp.Or(p.MaxLen, tokenizer.MaxLen)
	if p.Score == "" {
		prompts = Prompts{cmp.Or(p.QueryPrompt, prompts.Query), cmp.Or(p.DocumentPrompt, prompts.Document)}
	} else {
		tokenizer.Prompt = cmp.Or(p.QueryPrompt, tokenizer.Prompt)
	}
	env.Fitted = &Preprocessing{Input: []int{tokenizer.MaxLen}, Preprocess: &Preprocess{Text: &tokenizer, Prompts: &prompts}}
	return decodeRecords(ctx, env, p, nil, func(ctx context.Context, w *setWriter, rows *source.Records) error {
		return p.write(ctx, w, rows, env.Fitted.Preprocess)
	})
}

func (p *Pairs) tableSource(env Env, other *Other) (*source.Table, error) {
	return p.sourceFor(tableUse{roles: RowRoles{SplitByGroup: p.Query}, jsonFields: true}, env, other)
}

func (p *Pairs) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	if !o.steps().Embeds() {
		return nil, nil, o.wrongKind("pairs for an embedding model")
	}
	return decodeRecords(ctx, env, o, nil, func(ctx context.Context, w *setWriter, rows *source.Records) error {
		own, err := p.within(ctx, w, rows)
		if err != nil {
			return err
		}
		rows.Select(o.Part)
		return own.write(ctx, w, rows, o.Like.Preprocess)
	})
}

func (p *Pairs) forPath(o *Other, path string, _ Spec) Spec {
	if o.Like.samples() != trait.Pairs {
		return nil
	}
	spec := *p
	spec.Table = p.at(path)
	return &spec
}

// detectPairs reads a table as pairs if the user asks for such a task, or if the table has no likely target column.
func detectPairs(ctx context.Context, p *probe) (*Guess, error) {
	switch {
	case p.rows == nil || p.Input == languageInput:
		return nil, nil
	case p.Task == pairs.Retrieval || p.Task == pairs.Similarity:
		g, _, err := newPairs().guess(ctx, *p.rows, p.Task, p)
		return g, err
	case p.Task != "" || p.Input != "text":
		return nil, nil
	}
	labeled, labeledErr := p.labeled()
	lacksTarget := p.Embeds && errors.Is(labeledErr, guess.ErrNoTarget)
	spec := newPairs()
	g, survey, pairsErr := spec.guess(ctx, *p.rows, pairs.Retrieval, p)
	if pairsErr != nil {
		if survey != nil && lacksTarget {
			p.alsoFailed = fmt.Sprint("\nFor retrieval: ", pairsErr)
		}
		return nil, nil
	}
	target, columns := "", spec.columns()
	if labeled != nil && len(labeled.Targets) == 1 {
		target = labeled.Targets[0]
	}
	switch {
	case p.Prompt != "", lacksTarget, labeled == nil && columns.HaveUsualNames():
		return g, nil
	case labeled == nil, p.Target == "" && survey.IsJudged(columns):
	case columns.HaveUsualNames() && !labeled.rows.Header: // the reading as a labeled table has mistaken this header for a record
		return g, nil
	case !p.Embeds:
	case survey.IsSearch(columns, target):
		task := "classification"
		if len(labeled.Texts) == 2 {
			task = "cross-encoder"
		}
		g.Notes = append(g.Notes, fmt.Sprintf("To predict column %s instead, use %s", target, advice.Flag("task", task)))
		return g, nil
	case columns.HaveUsualNames() || survey.HasLongDocuments(columns):
		p.note("To train embeddings with which each %s finds its %s, use --task retrieval", columns.Query, columns.Document)
	}
	return nil, nil
}

// guess sets the fields of p for a task on a table. survey is nil if the table cannot be read.
func (p *Pairs) guess(ctx context.Context, rows Table, task string, known *probe) (_ *Guess, survey *pairs.Survey, err error) {
	src, err := rows.records(known.env)
	if err != nil {
		return nil, nil, err
	}
	src.Skip = true // invalid rows are reported when the data is opened
	err = src.With(ctx, func(r *source.Records) (err error) {
		if err = r.Nested(); err == nil {
			survey, err = pairs.Look(ctx, r)
		}
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	if rows.Header && survey.LacksHeader() {
		rows.Header = false
		return p.guess(ctx, rows, task, known)
	}
	given := pairs.Columns{Query: known.Prompt, Document: known.Target}
	if task == pairs.Similarity {
		given = pairs.Columns{Query: known.Prompt, Score: known.Target}
	}
	columns, err := survey.Guess(task, given)
	if err != nil {
		return nil, survey, fmt.Errorf("%s: %w", rows.Path, err)
	}
	p.Table = rows
	return &Guess{Spec: p, Notes: []string{p.adopt(columns, survey)}}, survey, nil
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
