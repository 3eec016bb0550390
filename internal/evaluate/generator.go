package evaluate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A Team is the machines that evaluate the same request at the same time.
type Team interface {
	// Place returns the rank of this machine, and the number of machines. If the machines disagree, they only repeat work.
	Place() (rank, size int)
	// Exchange offers further answers to the other machines, and returns the answers that have arrived since the last
	// call. It doesn't block.
	Exchange(own []scorecard.Answer) []scorecard.Answer
}

// A generator generates answers, alone or in a team.
//
// An answer is a fact that any machine may compute, so none waits for another. In round 0, a machine generates its own share. In each
// further round, it takes a part of every other share, without the answers that have arrived. It abandons a batch once all of its answers
// have arrived. After as many rounds as there are machines, it has had every question, even if all others are dead.
type generator struct {
	team       Team // may be nil
	rank, size int
	meter      *meter

	models    []*set
	questions []*question // from run on, by model and then by falling limit, so that equal numbers of them are about equal work
	byPrompt  map[prompt]*question
	byKey     map[string]*question

	mu     sync.Mutex // protects the progress of the questions, and the following fields
	unsent []scorecard.Answer
	copied int
}

// prompt identifies a question within a generator.
type prompt struct {
	model  *set
	tokens string
}

// A question is a prompt for one model. Its limit is the highest that was requested, since a greedy answer begins with
// the answer for any lower limit.
type question struct {
	recipe.Request
	model  int    // index in generator.models
	key    string // identifies the model, the prompt and the token limit
	unread int    // tokens of the prompt that are not in all prompts of the model

	generated int                // tokens so far, on this machine
	answer    *recipe.Completion // nil until it is complete
}

// exchangeInterval is the time between two exchanges with the team, and between two reports of progress.
const exchangeInterval = 100 * time.Millisecond

func newGenerator(team Team, progress *meter) *generator {
	g := &generator{team: team, size: 1, meter: progress, byPrompt: map[prompt]*question{}, byKey: map[string]*question{}}
	if team != nil {
		g.rank, g.size = team.Place()
	}
	return g
}

// add adds a request for a model that is loaded.
func (g *generator) add(model *set, r recipe.Request) {
	if !slices.Contains(g.models, model) {
		g.models = append(g.models, model)
	}
	p := prompt{model, fmt.Sprint(r.Prompt)}
	if q := g.byPrompt[p]; q != nil {
		q.MaxTokens = max(q.MaxTokens, r.MaxTokens)
		return
	}
	g.byPrompt[p] = &question{Request: r, model: slices.Index(g.models, model)}
	g.questions = append(g.questions, g.byPrompt[p])
}

// to returns the answer to a request that was added before run.
func (g *generator) to(model *set, r recipe.Request) recipe.Completion {
	c := *g.byPrompt[prompt{model, fmt.Sprint(r.Prompt)}].answer
	if len(c.Tokens) >= r.MaxTokens {
		return recipe.Completion{Tokens: c.Tokens[:r.MaxTokens]}
	}
	return c
}

// run returns when all questions have their answers.
func (g *generator) run(ctx context.Context) error {
	g.prepare()
	for round := range g.size {
		for model := range g.models {
			g.exchange()
			if err := g.generate(ctx, g.batch(model, round)); err != nil {
				return err
			}
		}
	}
	g.exchange()
	return nil
}

// prepare sorts the questions, and sets the fields that depend on all requests.
func (g *generator) prepare() {
	slices.SortStableFunc(g.questions, func(a, b *question) int {
		return cmp.Or(a.model-b.model, b.MaxTokens-a.MaxTokens)
	})
	prompts := make([][][]int32, len(g.models))
	for _, q := range g.questions {
		prompts[q.model] = append(prompts[q.model], q.Prompt)
		q.key = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, q.model, q.MaxTokens, q.Prompt)))
		g.byKey[q.key] = q
	}
	for model := range g.models {
		shared := sharedPrefix(prompts[model])
		for _, q := range g.questions {
			if q.model == model {
				q.unread = len(q.Prompt) - shared
			}
		}
	}
}

// owner returns the rank that takes question i in a round. Over all rounds, each rank takes it once.
func owner(i, round, size int) int {
	if round == 0 {
		return i % size
	}
	return (i + 1 + (i/size+round)%(size-1)) % size
}

// batch returns the unanswered questions of a model that this machine takes in a round.
func (g *generator) batch(model, round int) (batch []*question) {
	for i, q := range g.questions {
		if q.model == model && q.answer == nil && owner(i, round, g.size) == g.rank {
			batch = append(batch, q)
		}
	}
	return batch
}

// generate returns when some questions of one model have their answers, from this machine or from others.
func (g *generator) generate(ctx context.Context, batch []*question) error {
	if len(batch) == 0 {
		return nil
	}
	debug.FreeOSMemory() // the buffers of the pass before, beside which the KV cache may not fit
	var requests []inference.Request
	for _, q := range batch {
		requests = append(requests, inference.Request{Prompt: q.Prompt, MaxTokens: q.MaxTokens, Report: func(c inference.Completion, finished bool) {
			g.record(q, c, finished)
		}})
	}
	ctx, abandon := context.WithCancel(ctx)
	var exchanging sync.WaitGroup
	exchanging.Go(func() {
		for !g.areAnswered(batch) && notify.Wait(ctx, nil, exchangeInterval) {
			g.exchange()
		}
		abandon()
	})
	_, err := inference.CompleteAll(ctx, g.models[batch[0].model].predictor(), requests, inference.Sampling{}, nil)
	abandon()
	exchanging.Wait()
	if g.areAnswered(batch) {
		return nil
	}
	return err
}

// record notes a further token that this machine has generated.
func (g *generator) record(q *question, c inference.Completion, finished bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	q.generated = len(c.Tokens)
	if finished && q.answer == nil {
		q.answer = &recipe.Completion{Tokens: c.Tokens, Ended: c.Ended}
		g.unsent = append(g.unsent, scorecard.Answer{Key: q.key, Tokens: c.Tokens, Ended: c.Ended})
	}
}

func (g *generator) areAnswered(batch []*question) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !slices.ContainsFunc(batch, func(q *question) bool { return q.answer == nil })
}

// exchange exchanges answers with the team, and reports the progress.
func (g *generator) exchange() {
	g.mu.Lock()
	own := g.unsent
	g.unsent = nil
	g.mu.Unlock()
	if g.team != nil {
		g.accept(g.team.Exchange(own))
	}
	if done, part := g.progress(); len(g.questions) > 0 {
		g.meter.reportPart("generating", "answers", done, len(g.questions), part)
	}
}

// accept takes answers of other machines. Another release may have asked other questions.
func (g *generator) accept(answers []scorecard.Answer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, a := range answers {
		if q := g.byKey[a.Key]; q != nil && q.answer == nil && len(a.Tokens) <= q.MaxTokens {
			q.answer = &recipe.Completion{Tokens: a.Tokens, Ended: a.Ended}
			g.copied++
		}
	}
}

// progress returns the number of answers, and the part of this machine's own share that is done. It expects an answer to end halfway to
// its limit.
func (g *generator) progress() (answers int, part float64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var done, left int // in tokens of a prompt
	for i, q := range g.questions {
		if q.answer != nil {
			answers++
		}
		if owner(i, 0, g.size) != g.rank {
			continue
		}
		if q.generated > 0 || q.answer != nil {
			done += q.unread + decodingCost*q.generated
		} else {
			left += q.unread
		}
		if q.answer == nil {
			left += decodingCost * (q.MaxTokens - q.generated) / 2
		}
	}
	return answers, float64(done) / float64(max(1, done+left))
}
