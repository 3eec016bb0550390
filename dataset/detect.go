package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/pairs"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
)

// Guess is the result of detecting the format of a file or folder.
type Guess struct {
	Spec    Spec     // reads the data
	Notes   []string // assumptions for the user to check
	Columns []string // for a table, the name and inferred type of each column
	// Photos is the number of images, if they are large enough to be downscaled, and 0 otherwise. Spec then has a default size; a
	// smaller one trains faster, and a larger one may be more accurate.
	Photos int
	// ChatLengths holds the numbers of tokens in a sample of the chats, in ascending order. It requires [Hints.Model].
	ChatLengths []int
	// AnswersRepeat reports that these chats have few distinct answers, such as the names of intents.
	AnswersRepeat bool

	records int               // of chats or documents, valid or not
	loss    string            // Env.Target of a job for the data, if the target would otherwise be read differently
	losses  map[string]string // likewise, Env.Targets
	kept    *source.Kept      // the files of a table, until it is opened; may be nil
	sampled *parts.Kept       // likewise, the sample of a table that is read in place
}

// Hints tell [GuessSpec] what is already known about the data.
type Hints struct {
	Target   string // name of the target array or column, or of several columns separated by commas; guessed if empty
	Encoding string // of texts and tables that are not Unicode; detected if empty
	Input    string // what a published model takes: "text", "pair" (of texts) or "image", so that the other features of a table are not used, or "language" for chats and documents
	Prompt   string // for chats, the column of the user's message, or several columns separated by commas; guessed if empty
	Where    string // selects the rows of a table, as in [Table]
	Task     string // as in dlnode init --task, for data that can be read in several ways; guessed if empty

	// DateOrder is "day" or "month", whichever comes first in the dates of a table, such as 1/2/2024. If it is empty,
	// the dates must show their order.
	DateOrder string

	// NAValues declares missing-value markers, as pairs COLUMN=VALUE that are separated by commas. An empty VALUE says
	// that the numbers or classes of the column are real, even if they look like markers.
	NAValues string

	// IDs names columns of a table that get an embedding, besides those that are detected, separated by commas.
	IDs string

	// Periods names the partitions or the column that cut a Parquet table into periods, separated by commas. If it is
	// empty, a large table that is in the order of time gets periods. "off" prevents that.
	Periods string

	// Frame says that a program has written the table from a data frame, with the features of its choice and shuffled
	// rows. Its strings are not read as numbers, no column is dropped for leaking the target, and there is no test set.
	// The last rows are the validation set.
	Frame bool

	Embeds bool     // the model was published as an embedding model
	Model  *Windows // the preprocessing of a published language model, or nil
}

// GuessSpec detects the format of a folder, archive, table, text or set of NumPy arrays, and returns a spec that reads it. A table
// may consist of several files, which path may select by a pattern. For a kind of data that is recognized but not supported, such as
// audio, the error names the kind.
func GuessSpec(ctx context.Context, path string, known Hints, env Env) (*Guess, error) {
	if _, err := schema.ParseFilter(known.Where, numerics.Newest); err != nil {
		return nil, fmt.Errorf("dataset: where: %w", err)
	}
	defer env.reading(path)()
	env.kept, env.sampled = source.NewKept(), new(parts.Kept)
	p := newProbe(ctx, path, known, env)
	g, err := p.detect(ctx)
	if err == nil {
		err = p.applyHints(g)
	}
	if err == nil {
		g.kept = env.kept
		return g, nil
	}
	defer env.kept.Close() // only read from
	err = withExample(fmt.Errorf("dataset: %w%s", err, p.alsoFailed), known)
	if p.hasChatsWithoutModel(err) {
		err = guess.ChatsError{Err: err}
	}
	return nil, err
}

// withExample adds a record that suits the task to the error for a file that is one nested object.
func withExample(err error, known Hints) error {
	if !errors.Is(err, diag.ErrNested) {
		return err
	}
	return fmt.Errorf("%w, such as %s", err, cmp.Or(exampleRecords[known.Task], exampleRecords[known.Input], exampleRow))
}

// exampleRecords holds a record that suits each [Hints.Task] with columns of its own, and each [Hints.Input].
var exampleRecords = map[string]string{
	pairs.Retrieval:  `{"query": "…", "document": "…"}`,
	pairs.Similarity: `{"text1": "…", "text2": "…", "score": 0.8}`,
	entitiesTask:     `{"tokens": ["…", "…"], "tags": ["B-PER", "O"]}`,
	languageInput:    `{"prompt": "…", "completion": "…"} or {"messages": [{"role": "user", "content": "…"}, …]}`,
	"text":           `{"text": "…", "label": "…"} or, for retrieval, {"query": "…", "document": "…"}`,
	"pair":           `{"query": "…", "passage": "…", "label": 1}`,
	"image":          `{"image": "photos/1.jpg", "label": "…"}`,
}

// exampleRow suits a model that is trained from scratch.
const exampleRow = `{"size": 1.5, "color": "red", "label": "…"}`

// A rank is the precedence of a kind in detection. The first kind that recognizes the files reads them.
type rank int

const (
	ownFormat     rank = iota // the extension or the syntax tells the kind: tagged texts, arrays
	pairedTexts               // two text columns, if no other column is a likely target
	unlabeledText             // a text file that has no columns, texts in one folder, documents
	labeledData               // chats, class folders and all other tables, which exclude each other
	ranks
)

// detect asks each kind, in the order of their ranks, whether it recognizes the files. Only the kinds of rank ownFormat
// are asked before the path is listed.
func (p *probe) detect(ctx context.Context) (*Guess, error) {
	if g, err := p.detectInPlace(ctx); g != nil || err != nil {
		return g, err
	}
	for rank := range ranks {
		if rank == ownFormat+1 {
			if err := p.list(ctx); err != nil {
				return nil, err
			}
		}
		for _, newSpec := range kinds {
			if d := descriptorOf(newSpec()); d.detect != nil && d.rank == rank {
				if g, err := d.detect(ctx, p); g != nil || err != nil {
					return g, err
				}
			}
		}
	}
	return nil, fmt.Errorf("%s is of no known kind", p.path)
}

// applyHints completes a guess. It fails for a hint that the kind cannot follow.
func (p *probe) applyHints(g *Guess) error {
	g.Notes = append(g.Notes, p.notes...)
	switch d := descriptorOf(g.Spec); {
	case p.Encoding != "" && d.encoding == nil:
		return fmt.Errorf("encoding: %s contains no text", p.path)
	case d.Where != p.Where:
		return fmt.Errorf("where selects labeled rows or chats, but %s is read as %s",
			p.path, diag.DataName(g.Spec.Kind()))
	case p.Prompt != "" && d.Samples != trait.Chats && d.Samples != trait.Pairs:
		return fmt.Errorf("prompt: %s is not read as chats for a published language model", p.path)
	case p.IDs != "" && d.Samples != trait.Rows:
		return fmt.Errorf("ids names columns of a table, but %s is read as %s", p.path, diag.DataName(g.Spec.Kind()))
	case p.DateOrder != "" && !hasDateOrder(g.Spec):
		return fmt.Errorf("date_order: %s is read as %s, which has no dates", p.path, diag.DataName(g.Spec.Kind()))
	case p.NAValues != "" && !hasMarkers(g.Spec):
		return fmt.Errorf("na_values: %s is read as %s, which has no markers", p.path, diag.DataName(g.Spec.Kind()))
	case p.wantsPeriods() && d.Periods == nil:
		return fmt.Errorf("periods: %s is not a table of Parquet files with numeric and categorical columns", p.path)
	case p.Encoding != "":
		*d.encoding = p.Encoding
	}
	return nil
}

func hasMarkers(spec Spec) bool {
	switch spec.(type) {
	case *CSV, *NPZ:
		return true
	}
	return false
}

func hasDateOrder(spec Spec) bool {
	switch spec.(type) {
	case *CSV, *TextCSV:
		return true
	}
	return false
}

// hasChatsWithoutModel reports whether err means that the files are chats, but no language model was given to train on
// them.
func (p *probe) hasChatsWithoutModel(err error) bool {
	if p.Input != "" || p.rows == nil || p.isTextFile() || (p.Prompt == "" && !errors.Is(err, guess.ErrUnsupported)) {
		return false
	}
	found, err := p.records()
	return err == nil && found.text == "" && (found.notes == nil || p.Prompt != "") // with a note, any two columns pass for chats
}

// Open opens the guessed dataset. On failure it retries without a test split, since the data may have its own test set,
// and then with invalid samples skipped. It updates g.Spec accordingly. It fails for pairs and tagged texts with an
// unused field whose values look like ratings, unless [Hints.Where] names that field.
func (g *Guess) Open(ctx context.Context, env Env) (train, test Dataset, err error) {
	env.kept, env.sampled = g.kept, g.sampled
	defer g.kept.Close() // only read from
	train, test, err = g.open(ctx, env)
	if err != nil {
		return train, test, err
	}
	err = manifestOf(train).checkFilters()
	if err == nil && traitsOf(g.Spec).Samples != trait.Chats { // chats often have such fields for other purposes, so they only get a warning
		err = manifestOf(train).checkVerdicts()
	}
	if err != nil {
		return nil, nil, errors.Join(err, Close(train, test))
	}
	return train, test, nil
}

func (g *Guess) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	t := descriptorOf(g.Spec)
	if t.testSplit == nil || t.PathOptional {
		return Open(ctx, g.Spec, env)
	}
	env.Target = cmp.Or(g.loss, env.Target)
	if len(g.losses) > 0 {
		env.Targets = g.losses
	}
	train, test, err = Open(ctx, g.Spec, env)
	if err == nil || ctx.Err() != nil || isInPlace(g.Spec) || buffer.IsShortage(err) || errors.Is(err, errNoSpace) {
		return train, test, err
	}
	split, was := t.testSplit, *t.testSplit
	*split = 0
	if was > 0 {
		if train, test, retryErr := Open(ctx, g.Spec, env); retryErr == nil {
			return train, test, nil
		}
	}
	*t.onBroken = "skip"
	for _, *split = range slices.Compact([]float64{was, 0}) {
		if train, test, retryErr := Open(ctx, g.Spec, env); retryErr == nil {
			return train, test, nil
		}
	}
	return nil, nil, err
}

// Divisible returns the number of records from which test_split would cut a test set, or 0 if the data has a test set
// already. It decodes nothing, and so also returns 0 for a corpus, which is not divided by records.
func (g *Guess) Divisible(ctx context.Context, env Env) (n int, err error) {
	defer env.reading(g.Spec.Kind())()
	env.kept = g.kept
	if isInPlace(g.Spec) {
		return g.Spec.(*CSV).divisibleRows(ctx, env)
	}
	lenient := clone(g.Spec)
	if onBroken := descriptorOf(lenient).onBroken; onBroken != nil {
		*onBroken = "skip" // invalid records are reported when the data is opened
	}
	src, err := sourceOf(ctx, lenient, env)
	if src == nil || err != nil {
		return 0, err
	}
	defer src.Close() // only read from
	err = src.With(ctx, func(r *source.Records) error {
		if len(r.Test) == 0 {
			n = len(r.Rows("train"))
		}
		return nil
	})
	return n, err
}

// LeftOut returns the number of records that gave no sample in the results of [Guess.Open], and the number of all records.
func (g *Guess) LeftOut(train, test Dataset) (n, total int) {
	samples := train.Len()
	if test != nil {
		samples += test.Len()
	}
	if traitsOf(g.Spec).Samples == trait.Chats { // a valid chat may lack an answer to train on
		return g.records - samples, g.records
	}
	n = manifestOf(train).SkippedCount
	return n, cmp.Or(g.records, samples+n)
}
