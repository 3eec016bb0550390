package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

// A Request says which job to write, apart from its data.
type Request struct {
	Name     string        // of the run
	File     string        // of the job, for its comments
	From     string        // the published model or the run to train further; "" trains from scratch
	Hints    dataset.Hints // what the user says about the files
	Machines int           // 1 to MaxMachines
	Link     Link          // of each machine; 0 is Gigabit
	Settings Settings      // taken into account; the caller applies them to the finished text
	Env      dataset.Env
	Timer    Timer
	Tested   bool // the job needs a test set, because its validation set will choose among trials

	// Optimizer is recipe.AdamW or recipe.WhitenedMuon, for a published model. "" leaves it to the task.
	Optimizer string
	// Override, if set, rejects a job that would leave out much of the data. It is the advice on how to train such a job anyway.
	Override string
	// Notify receives the assumptions that the user should check.
	Notify func(text string)
	// Opened is called with the training set when it has been read.
	Opened func(train dataset.Dataset)
}

func (r Request) link() Link { return cmp.Or(r.Link, Gigabit) }

// withSettings applies the settings to the text of a job, and parses it.
func (r Request) withSettings(text string) (string, *job.Job, error) {
	text, err := r.Settings.Apply(text)
	if err != nil {
		return "", nil, err
	}
	j, err := job.Parse("the new job", []byte(text))
	return text, j, err
}

// ForFiles returns the text of a job for the data at a path.
func (r Request) ForFiles(ctx context.Context, path string) (text string, err error) {
	if r.From != "" && r.Hints.Periods != "" {
		const text = "--periods cannot be combined with --from (to continue a job with periods, train it again)"
		return "", SettingError{errors.New(text)}
	}
	if r.From != "" {
		defer func() { err = family.BlameTemplate(r.From, err) }()
		switch earlier, err := findEarlier(r.From); {
		case err != nil:
			return "", err
		case earlier != nil:
			return r.continuing(ctx, earlier, path)
		}
		return r.fineTuning(ctx, path)
	}
	hints, err := r.hintsForPeriods()
	if err != nil {
		return "", err
	}
	g, err := dataset.GuessSpec(ctx, path, hints, r.Env)
	if errors.As(err, new(guess.ChatsError)) {
		return "", fmt.Errorf("%s %w", path, ErrNeedsBase)
	} else if err != nil {
		return "", err
	}
	if t := trait.Of(g.Spec); t.Samples == trait.Corpus { // the number of its samples depends on their length
		*t.Length = cmp.Or(r.Settings.count(MaxLength), *t.Length)
	}
	if err := fitPhotos(g); err != nil {
		return "", err
	}
	d, err := r.read(ctx, g, r.Env)
	if err != nil {
		return "", err
	}
	return r.networkText(ctx, d)
}

// networkText returns the text of the job for data that has been read, if there is no published model.
func (r Request) networkText(ctx context.Context, d subject) (string, error) {
	if err := recipe.CheckTask(r.Hints.Task, d.Data); err != nil {
		return "", err
	}
	r.addNotes(&d, splitNotes(d)...)
	r.addNotes(&d, periodsAdvice(d)...)
	for _, text := range fromScratch(d).passesNote() { // the job has its own comment
		r.Notify(text)
	}
	if r.Machines > 1 {
		return r.measuredForMachines(ctx, fromScratch(d))
	}
	if d.Earlier != nil { // measuring a step would load its weights
		return fromScratch(d).String(), nil
	}
	return r.timedJob(ctx, d)
}

// ErrNeedsBase is the error for chats without a model to fine-tune.
var ErrNeedsBase = errors.New("contains chats, which need a published language model")

// ForBuiltIn returns the text of a job for a built-in dataset, whose shape and size blank has. Nothing is downloaded.
func (r Request) ForBuiltIn(ctx context.Context, spec dataset.Spec, blank dataset.Dataset) (string, error) {
	d := r.subject(recipe.Data{Spec: spec, Info: blank.Info(), Samples: blank.Len()})
	if r.Machines == 1 {
		return r.timedJob(ctx, d)
	}
	f := fromScratch(d)
	_, j, err := r.withSettings(f.String())
	if err != nil {
		return "", err
	}
	r.layOut(&f, j, Work{Samples: d.Samples})
	return f.String(), nil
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

// batchField and syncField match a field in the text of an example, with its indented lines and the comments above it.
var (
	batchField = regexp.MustCompile(`(?m)(^#.*\n)*^batch:.*\n( .*\n)*`)
	syncField  = regexp.MustCompile(`(?m)(^#.*\n)*^sync:.*\n( .*\n)*`)
)

// forMachines replaces the batch and sync sections in the text of an example, and keeps its other comments.
func (r Request) forMachines(text string, w Work) (string, error) {
	if r.Machines == 1 {
		return text, nil
	}
	text, j, err := r.withSettings(text)
	if err != nil {
		return "", err
	}
	if !batchField.MatchString(text) {
		return "", fmt.Errorf("the job %s has no line that starts with \"batch:\"", j.Name)
	}
	b := &writer{}
	b.layout(r.plan(j, w))
	return batchField.ReplaceAllLiteralString(syncField.ReplaceAllLiteralString(text, ""), b.String()), nil
}

// fineTuning is ForFiles for a published model. The weights are downloaded last, when the model is known to fit the data.
func (r Request) fineTuning(ctx context.Context, path string) (string, error) {
	base, err := openBase(ctx, r.From, r.Env)
	if err != nil {
		return "", err
	}
	base.maxLength, base.epochs = r.Settings.count(MaxLength), r.Settings.count(Epochs)
	base.batch, base.optimizer = r.Settings.count(BatchSize), r.Optimizer
	base.needsAdamW, base.machines = r.Settings.meantForAdamW(), r.Machines > 1
	base.slowLink = base.machines && r.link() < Gigabit
	if r.Optimizer == recipe.WhitenedMuon && base.input() == recipe.Image {
		const text = "--optimizer %s needs a language model or a text encoder, and %s is an image model"
		return "", SettingError{fmt.Errorf(text, r.Optimizer, r.From)}
	}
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
	if r.Optimizer == recipe.WhitenedMuon && p.Method.Optimizer != r.Optimizer {
		const text = "--optimizer %s does not apply: the job for %s and this data trains %s, with AdamW"
		return "", SettingError{fmt.Errorf(text, r.Optimizer, r.From, p.Method.Name)}
	}
	r.addNotes(&d, p.Notes...)
	if err := r.explainValidation(&d, p, base.input()); err != nil {
		return "", err
	}
	hashed()
	f := fineTuning(d, base.name(), p)
	f.HasLabels = guess.AnswersRepeat
	return r.measuredForMachines(ctx, f)
}

// read reads files and describes them.
func (r Request) read(ctx context.Context, guess *dataset.Guess, env dataset.Env) (subject, error) {
	open := r.openSplits
	if r.Tested {
		open = r.openWithTestSet
	}
	s, err := open(ctx, guess, env)
	if err != nil {
		return subject{}, err
	}
	d := r.subject(s.Data)
	d.Columns = guess.Columns
	r.addNotes(&d, guess.Notes...)
	r.Opened(s.train)
	d.Counts, err = dataset.ClassCounts(dataset.Slice(s.train, 0, d.Samples))
	return d, errors.Join(err, r.checkLeftOut(guess, s.train, s.test), s.close())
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
