package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

// A Request says which job to write, apart from its data.
type Request struct {
	Name     string        // of the run
	File     string        // of the job, for its comments
	From     string        // the published model to fine-tune; "" trains from scratch
	Hints    dataset.Hints // what the user says about the files
	Machines int           // 1 to MaxMachines
	Link     Link          // of each machine; 0 is Gigabit
	Settings Settings      // taken into account; the caller applies them to the finished text
	Env      dataset.Env
	Timer    Timer

	// Override, if set, rejects a job that would leave out much of the data. It is the command that trains such a job anyway.
	Override string
	// Notify receives the assumptions that the user should check.
	Notify func(text string)
	// Opened is called with the training set when it has been read.
	Opened func(train dataset.Dataset)
}

// ForFiles returns the text of a job for the data at a path.
func (r Request) ForFiles(ctx context.Context, path string) (string, error) {
	if r.From != "" {
		return r.fineTuning(ctx, path)
	}
	guess, err := dataset.GuessSpec(ctx, path, r.Hints, r.Env)
	if err != nil {
		return "", r.unlessChats(ctx, path, err)
	}
	if corpus, ok := guess.Spec.(*dataset.Corpus); ok { // the number of its samples depends on their length
		corpus.SequenceLength = cmp.Or(r.Settings.count(MaxLength), corpus.SequenceLength)
	}
	if err := r.Timer.fitPhotos(ctx, guess); err != nil {
		return "", err
	}
	d, err := r.read(ctx, guess, r.Env)
	if err != nil {
		return "", err
	}
	r.addNotes(&d, splitNotes(d)...)
	if r.Machines > 1 {
		return r.measuredForMachines(ctx, fromScratch(d), d, recipe.Method{})
	}
	return r.Timer.timedJob(ctx, d)
}

// ErrNeedsBase is the error for chats without a model to fine-tune.
var ErrNeedsBase = errors.New("contains chats, which need a published language model")

// unlessChats returns the error of detecting the data at a path, or ErrNeedsBase if a language model would read that data as chats.
func (r Request) unlessChats(ctx context.Context, path string, err error) error {
	if !errors.Is(err, guess.ErrUnsupported) && r.Hints.Prompt == "" {
		return err
	}
	r.Hints.Input = string(recipe.Language)
	g, notChats := dataset.GuessSpec(ctx, path, r.Hints, r.Env)
	if notChats != nil || g.Spec.Kind() != "chats" || len(g.Notes) > 0 && r.Hints.Prompt == "" { // with a note, any two columns pass for chats
		return err
	}
	return fmt.Errorf("%s %w", path, ErrNeedsBase)
}

// ForBuiltIn returns the text of a job for a built-in dataset, whose shape and size blank has. Nothing is downloaded.
func (r Request) ForBuiltIn(ctx context.Context, spec dataset.Spec, blank dataset.Dataset) (string, error) {
	d := r.subject(recipe.Data{Spec: spec, Info: blank.Info(), Samples: blank.Len()})
	if r.Machines > 1 {
		return r.forMachines(fromScratch(d), Work{Samples: d.Samples})
	}
	return r.Timer.timedJob(ctx, d)
}

// ForExample adapts the text of an example to the number of machines. Its data is not read.
func (r Request) ForExample(text string) (string, error) {
	j, err := job.Parse("the example", []byte(text))
	if err != nil {
		return "", err
	}
	samples := 0
	if spec, ok := j.Data.(dataset.Spec); ok {
		if blank, ok := dataset.Blank(spec); ok {
			samples = blank.Len()
		}
	}
	return r.forMachines(text, Work{Samples: samples})
}

// fineTuning is ForFiles for a published model. The weights are downloaded last, when the model is known to fit the data.
func (r Request) fineTuning(ctx context.Context, path string) (string, error) {
	base, err := openBase(ctx, r.From, r.Env)
	if err != nil {
		return "", err
	}
	base.maxLength, base.epochs = r.Settings.count(MaxLength), r.Settings.count(Epochs)
	if base.Length > 0 && base.maxLength > base.Length {
		return "", SettingError{fmt.Errorf("--max-length: %d is not allowed (want at most %d, the context of %s)", base.maxLength, base.Length, r.From)}
	}
	hashed, stopHashing := base.hashAhead(ctx)
	defer stopHashing()
	guess, err := base.detect(ctx, path, r)
	if err != nil {
		return "", err
	}
	env := r.Env
	if env.Fitted, err = base.preprocessing(guess); err != nil {
		return "", err
	}
	d, err := r.read(ctx, guess, env)
	if err != nil {
		return "", withAdvice(err, base.advice)
	}
	if base.advice != "" {
		r.Notify(base.advice)
	}
	p, err := base.plan(ctx, d.Data)
	if err != nil {
		return "", err
	}
	r.addNotes(&d, p.Notes...)
	if p.Method.Validation == 0 && base.input() != recipe.Language {
		few := "samples per class"
		if recipe.Embeds(p.Kind) {
			few = "pairs"
		}
		r.addNotes(&d, "There are so few "+few+" that none are held out for validation; to measure the model, use dlnode eval --on with other data")
	}
	hashed()
	return r.measuredForMachines(ctx, fineTuning(d, base.name(), p), d, p.Method)
}

// read reads files and describes them.
func (r Request) read(ctx context.Context, guess *dataset.Guess, env dataset.Env) (subject, error) {
	train, test, err := guess.Open(ctx, env)
	if err != nil {
		return subject{}, err
	}
	d := r.subject(recipe.Data{Spec: guess.Spec, Info: train.Info(), Samples: train.Len(), Held: dataset.HeldOut(train) > 0})
	d.Columns = guess.Columns
	r.addNotes(&d, guess.Notes...)
	r.Opened(train)
	d.Counts, err = dataset.ClassCounts(train)
	return d, errors.Join(err, r.checkLeftOut(guess, train, test), dataset.Close(train, test))
}

func (r Request) subject(d recipe.Data) subject {
	return subject{Data: d, Name: r.Name, File: r.File, Settings: r.Settings}
}

// addNotes reports notes, and adds them to the comments of the job.
func (r Request) addNotes(d *subject, notes ...string) {
	for _, text := range notes {
		d.Notes = append(d.Notes, text)
		r.Notify(text)
	}
}
