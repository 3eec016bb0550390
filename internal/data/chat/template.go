// Package chat converts conversations to the tokens that a language model reads, as apply_chat_template does in Hugging Face
// Transformers, and finds the tokens of the answers.
//
//	messages ─► Template ─► text ─► tokenizer ─► ids, of which some ranges are answers
//
// A template comes from a model's repository. It has no access to files or to the clock. Its operations, its time and the length of its
// text are limited, but the memory of its intermediate values is not.
package chat

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	minijinja "github.com/mitsuhiko/minijinja/minijinja-go/v2"
	"github.com/mitsuhiko/minijinja/minijinja-go/v2/syntax"
	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"
)

// The limits of rendering one chat.
const (
	maxTime       = 30 * time.Second
	maxOperations = 1_000_000
	maxRecursion  = 64
	maxTextBytes  = 16 << 20
)

// ErrLimit is matched by the error for a template that takes too long. That is a fault of the template, not of one chat.
var ErrLimit = fmt.Errorf("it exceeds the limit of %d operations or %v for one chat", maxOperations, maxTime)

// Template is a compiled chat template. It is safe for concurrent use.
type Template struct {
	env      *minijinja.Environment
	compiled *minijinja.Template
	timeout  time.Duration
}

// Compile parses a Jinja template with the settings of Transformers. tokens holds variables such as bos_token.
func Compile(source string, tokens map[string]string) (*Template, error) {
	env := minijinja.NewEnvironment()
	env.SetWhitespace(syntax.WhitespaceConfig{TrimBlocks: true, LstripBlocks: true})
	env.SetFuel(new(uint64(maxOperations)))
	env.SetRecursionLimit(maxRecursion)
	env.AddFunction("raise_exception", func(_ *minijinja.State, args []value.Value, _ map[string]value.Value) (value.Value, error) {
		return value.Undefined(), errors.New(argument(args, 0).String())
	})
	env.AddFunction("check_time", func(s *minijinja.State, _ []value.Value, _ map[string]value.Value) (value.Value, error) {
		return value.None(), s.Context().Err()
	})
	env.AddFilter("tojson", toJSON)
	addPython(env)
	for name, token := range tokens {
		env.AddGlobal(name, value.FromString(token))
	}
	compiled, err := env.TemplateFromString(fromPython(source))
	if err != nil {
		return nil, fmt.Errorf("chat template: %w", err)
	}
	return &Template{env, compiled, maxTime}, nil
}

// Render returns the text of the first n messages of a chat. If prompt is set, the text ends with the start of an answer.
func (t *Template) Render(c *Chat, n int, prompt bool) (string, error) {
	variables := value.FromMap(map[string]value.Value{
		"messages": value.FromSlice(c.messages[:n:n]), "tools": c.tools, "documents": value.None(), "add_generation_prompt": value.FromBool(prompt),
	})
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), orderKey{}, c.order), t.timeout)
	defer cancel()
	var text limitedText
	err := t.execute(ctx, variables, &text)
	if cause, ok := errors.AsType[*minijinja.Error](err); ok && cause.Kind == minijinja.ErrOutOfFuel || err != nil && ctx.Err() != nil {
		err = ErrLimit
	} else if text.exceeded {
		err = errTooLong
	}
	if err != nil {
		return "", fmt.Errorf("chat template: %w", err)
	}
	return text.b.String(), nil
}

// execute renders the template. MiniJinja panics for some arguments, such as a negative indentation or an impossible length of a list.
func (t *Template) execute(ctx context.Context, variables value.Value, text *limitedText) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("invalid operation: %v", reason)
		}
	}()
	return t.compiled.RenderToWriteCtx(ctx, variables, text)
}

var errTooLong = fmt.Errorf("the text is longer than %d MiB", maxTextBytes>>20)

// limitedText is a writer that holds at most maxTextBytes.
type limitedText struct {
	b        strings.Builder
	exceeded bool
}

func (t *limitedText) Write(p []byte) (int, error) {
	if t.exceeded = t.exceeded || t.b.Len()+len(p) > maxTextBytes; t.exceeded {
		return 0, errTooLong
	}
	return t.b.Write(p)
}

// argument returns argument i of a call, or none.
func argument(args []value.Value, i int) value.Value {
	if i < len(args) {
		return args[i]
	}
	return value.None()
}
