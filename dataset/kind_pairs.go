package dataset

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/dlnode/dlnode/internal/data/pairs"
	"github.com/dlnode/dlnode/internal/data/source"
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

func (p *Pairs) clone() Spec { return new(*p) }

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

func (*Pairs) accepts(steps *Preprocess) bool { return steps.Embeds() }

func (p *Pairs) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	if !p.accepts(o.steps()) {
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

// forPath returns the spec for evaluating a model on another table.
func (p *Pairs) forPath(path string) *Pairs {
	spec := *p
	spec.Table = p.at(path)
	return &spec
}
