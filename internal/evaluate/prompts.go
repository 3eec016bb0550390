package evaluate

import (
	"cmp"
	"context"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// sharePrompts gives the base of a run the prompts of that run, whichever of the two models it is. They then differ only in their weights,
// as at the end of training.
func (e *evaluation) sharePrompts(ctx context.Context) (err error) {
	switch {
	case e.Against == nil:
	case e.isBase(ctx, e.Against, e.Model):
		e.Against, err = withPromptsOf(e.Against, e.Model)
	case e.isBase(ctx, e.Model, e.Against):
		e.Model, err = withPromptsOf(e.Model, e.Against)
	}
	return err
}

// isBase reports whether a model outside a run is the one that the run started from.
func (e *evaluation) isBase(ctx context.Context, model, tuned *run.Run) bool {
	// A run's own checkpoints already have its prompts. Identifying one would hash all its weights, on one core.
	if tuned.Checkpoints == nil || model.SameRun(tuned) {
		return false
	}
	match, _ := locate.MatchBase(ctx, model.Name, tuned.Snapshot.Job, e.Loader.Env)
	return match != locate.Other && match != locate.Replaced
}

// withPromptsOf returns a copy of a model with the query and document prompts of a run, with its choice of thinking, or with
// the rule by which an older run reads chats.
func withPromptsOf(model, tuned *run.Run) (_ *run.Run, err error) {
	own, errOwn := model.Preprocessing()
	theirs, errTheirs := tuned.Preprocessing()
	if err := cmp.Or(errOwn, errTheirs); err != nil || own == nil || theirs == nil {
		return model, err
	}
	prompted := *model
	prompted.Snapshot = new(*model.Snapshot)
	switch to, from := own.Preprocess, theirs.Preprocess; {
	case to.Embeds() && from.Embeds():
		to.Prompts, to.Text.Prompt = from.Prompts, from.Text.Prompt
	case run.ThinkingOf(from) != "" && to.Windows != nil && to.Windows.Model != nil:
		settings := to.Windows.Model
		if settings.Template, err = chat.WithThinking(settings.Template, settings.Tokens, run.ThinkingOf(from)); err != nil {
			return nil, err
		}
	case to != nil && to.Windows != nil && model.Checkpoints == nil && numerics.FinishedChats.In(job.NumericsOf(tuned.Snapshot.Job)):
		maths, err := model.Maths()
		if err != nil {
			return nil, err
		}
		maths.Numerics = numerics.FinishedChats.Last()
		prompted.Snapshot.Job = maths.Canonical()
	default:
		return model, nil
	}
	prompted.Snapshot.Data = own.Encode()
	return &prompted, nil
}

// notePrompts says in what the prompts of the two models differ.
func (e *evaluation) notePrompts() {
	other := e.reference.set
	inChats := !e.Data.isOther() && e.set.language().System != "" // a run's own chats have the prompt that it took from them
	if e.set.systemPrompt() != other.systemPrompt() && !inChats {
		e.notef("the models have different default system prompts; in chats without a system message, each gets its own")
	}
	if own, theirs := e.set.prompts(), other.prompts(); own != theirs {
		e.notef("each model keeps its own prompts: %s has %s, and %s has %s", e.Model.Name, own, e.reference.name, theirs)
	}
}

// prompts describes the settings with which the model is prompted, in the terms of a job.
func (s *set) prompts() string {
	switch info := s.data.Info(); {
	case run.ThinkingOf(info.Preprocess) != "":
		return "thinking " + run.ThinkingOf(info.Preprocess)
	case !info.Preprocess.Embeds():
		return "no choice of thinking"
	case recipe.OfPairs(info) == recipe.Retrieval:
		return fmt.Sprintf("query_prompt %q and document_prompt %q", info.Preprocess.Prompts.Query, info.Preprocess.Prompts.Document)
	default:
		return fmt.Sprintf("query_prompt %q", info.Preprocess.Text.Prompt)
	}
}

// systemPrompt returns the system prompt that the model adds to chats without one, or "".
func (s *set) systemPrompt() string {
	return cmp.Or(s.language().System, chat.SystemOf(s.language().Template))
}

// language returns the settings of a language model. They are empty for any other model.
func (s *set) language() *dataset.LanguageSettings {
	if !s.task.PredictsTokens() {
		return &dataset.LanguageSettings{}
	}
	return cmp.Or(s.data.Info().Preprocess.Windows.Model, &dataset.LanguageSettings{})
}
