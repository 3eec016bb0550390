// Package chat converts conversations to the tokens that a language model reads, as apply_chat_template does in Hugging Face
// Transformers, and finds the tokens of the answers.
//
//	messages ─► Template ─► text ─► tokenizer ─► ids, of which some ranges are answers
//
// A template comes from a model's repository. It has no access to files or to the clock. Its operations, its time and its memory are
// limited.
package chat

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"sync"
	"time"

	minijinja "github.com/mitsuhiko/minijinja/minijinja-go/v2"
	"github.com/mitsuhiko/minijinja/minijinja-go/v2/syntax"
	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"
)

// The limits of rendering one chat.
const (
	maxTime       = 30 * time.Second
	maxOperations = 4_000_000
	maxRecursion  = 64
	maxSource     = 256 << 10 // bytes; the longest published templates have a tenth of this
)

// ErrLimit is matched by the error for a template that takes too much time or memory. That is a fault of the template, not of one chat.
var ErrLimit = fmt.Errorf("it exceeds the limits for one chat: %d operations, %v, or the memory for its values", maxOperations, maxTime)

// TemplateError reports that a template does not compile, or fails other than by rejecting a chat with raise_exception.
type TemplateError struct{ Err error }

func (e TemplateError) Error() string { return "chat template: " + e.Err.Error() }
func (e TemplateError) Unwrap() error { return e.Err }

// Template is a compiled chat template. It is safe for concurrent use.
type Template struct {
	// Approximate keeps MiniJinja's results where they differ from Jinja's: in loops over dictionaries and over empty slices,
	// in the text of lists and numbers, and in the tests iterable and sequence. strftime_now is undefined.
	// See numerics.ApproximateTemplates.
	Approximate bool

	source   string
	env      *minijinja.Environment
	compiled *minijinja.Template
	timeout  time.Duration

	withoutThinking func() (*Template, error) // compiles the template with ThinkingOff, once
}

// Compile parses a Jinja template with the settings of Transformers. tokens holds variables such as bos_token.
func Compile(source string, tokens map[string]string) (*Template, error) {
	if len(source) > maxSource {
		return nil, TemplateError{fmt.Errorf("it has %d bytes, the limit is %d", len(source), maxSource)}
	}
	limited, err := rewrite(strings.ReplaceAll(source, "\r\n", "\n"))
	if err != nil {
		return nil, TemplateError{err}
	}
	env := minijinja.NewEnvironment()
	env.SetWhitespace(syntax.WhitespaceConfig{TrimBlocks: true, LstripBlocks: true})
	env.SetFuel(new(uint64(maxOperations)))
	env.SetRecursionLimit(maxRecursion)
	env.AddFunction("raise_exception", func(s *minijinja.State, args []value.Value, _ keywords) (value.Value, error) {
		renderingOf(s).raised = true
		return value.Undefined(), errors.New(argument(args, 0).String())
	})
	addPython(env)
	for name, token := range tokens {
		env.AddGlobal(name, value.FromString(token))
	}
	compiled, err := env.TemplateFromString(limited)
	if err != nil {
		return nil, TemplateError{err}
	}
	t := &Template{source: source, env: env, compiled: compiled, timeout: maxTime}
	t.withoutThinking = sync.OnceValues(func() (*Template, error) {
		off, err := WithThinking(source, tokens, ThinkingOff)
		if err != nil {
			return nil, err
		}
		return Compile(off, tokens)
	})
	return t, nil
}

// rendering is the state of one call of Render.
type rendering struct {
	budget
	order       keyOrder
	approximate bool // as in Template
	raised      bool // the template has rejected the chat
}

// renderingKey is the key of the rendering in the context of a template.
type renderingKey struct{}

func renderingOf(s value.State) *rendering { return s.Context().Value(renderingKey{}).(*rendering) }

// Render returns the text of the first n messages of a chat. If prompt is set, the text ends with the start of an answer.
func (t *Template) Render(c *Chat, n int, prompt bool) (string, error) {
	given := keywords{
		"messages": value.FromSlice(c.messages[:n:n]), "tools": c.tools, "documents": value.None(), "add_generation_prompt": value.FromBool(prompt),
	}
	if c.thinking != nil {
		given["enable_thinking"] = value.FromBool(*c.thinking)
	}
	if !t.Approximate {
		given["strftime_now"] = value.FromCallable(fixedClock{})
	}
	variables := value.FromMap(given)
	r := &rendering{budget: newBudget(variables), order: maps.Clone(c.order), approximate: t.Approximate}
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), renderingKey{}, r), t.timeout)
	defer cancel()
	text, err := t.execute(ctx, variables)
	if cause, ok := errors.AsType[*minijinja.Error](err); ok && cause.Kind == minijinja.ErrOutOfFuel || err != nil && ctx.Err() != nil {
		err = ErrLimit
	}
	if err != nil && r.raised {
		return "", fmt.Errorf("chat template: %w", err)
	} else if err != nil {
		return "", TemplateError{err}
	}
	return text, nil
}

// execute renders the template. MiniJinja panics for some arguments, such as a negative indentation.
func (t *Template) execute(ctx context.Context, variables value.Value) (text string, err error) {
	defer func() {
		if reason := recover(); reason == ErrLimit {
			err = ErrLimit
		} else if reason != nil {
			err = fmt.Errorf("invalid operation: %v", reason)
		}
	}()
	return t.compiled.RenderCtx(ctx, variables)
}

// fixedClock is the function strftime_now. Samples must not depend on the day, so it is always the one that Llama 3 assumes without a clock.
type fixedClock struct{}

var fixedDate = strings.NewReplacer("%Y", "2024", "%y", "24", "%m", "07", "%b", "Jul", "%B", "July", "%d", "26", "%-d", "26", "%a", "Fri", "%A", "Friday", "%H", "00", "%M", "00", "%S", "00")

func (fixedClock) Call(_ value.State, args []value.Value, _ keywords) (value.Value, error) {
	text := fixedDate.Replace(argument(args, 0).String())
	if strings.Contains(text, "%") {
		return value.None(), fmt.Errorf("strftime_now does not support the format %s", argument(args, 0).Repr())
	}
	return value.FromString(text), nil
}

// clockCall matches a call of strftime_now with a literal format.
var clockCall = regexp.MustCompile(`\bstrftime_now\(\s*("[^"\\]*"|'[^'\\]*')\s*\)`)

// WithFixedDate replaces a template's calls of strftime_now by the fixed date of training, so that other programs
// render the same text. It also hides the variables in which llama-server passes the current date, which are undefined in training.
func WithFixedDate(source string) string {
	for _, name := range []string{"date_string", "datetime"} {
		if hide := "{%- set " + name + " = undefined_in_training %}\n"; strings.Contains(source, name) && !strings.Contains(source, hide) {
			source = hide + source
		}
	}
	return clockCall.ReplaceAllStringFunc(source, func(call string) string {
		if date := fixedDate.Replace(clockCall.FindStringSubmatch(call)[1]); !strings.Contains(date, "%") {
			return date
		}
		return call // Render rejects its format
	})
}

// argument returns argument i of a call, or none.
func argument(args []value.Value, i int) value.Value {
	if i < len(args) {
		return args[i]
	}
	return value.None()
}
