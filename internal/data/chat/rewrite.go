package chat

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Templates are written for Python's Jinja. MiniJinja parses the same language, but its values are not Python's, and it has no hook in
// its operators. So a template is rewritten, such that every operation that builds a value goes through the filter py:
//
//	a + b.strip()    a|py("+", (b|py(".strip")))
//	x[1:]|first      (x[1:]|py("check"))|first|py("check")
//	{'k': v}         (['k', v]|py("dict"))
//	for m in x       for m in (x)|py("each")
//
// Each statement is preceded by the operation spend, which accounts for the literal text before it and checks the time.

const (
	commentStart = `\{#`
	rawStart     = `\{%[-+]?\s*raw\s*[-+]?%\}`
	rawEnd       = `\{%[-+]?\s*endraw\s*[-+]?%\}`
)

// maxTagTokens limits the depth of the parser, and how often it copies the text of a tag. The longest tags of published
// templates have a tenth as many tokens.
const maxTagTokens = 2000

var (
	// tagStart matches a whole comment or raw block, or the start of one that has no end (group 1), or that of a tag
	// (group 2).
	tagStart = regexp.MustCompile(`(?s)` + commentStart + `.*?#\}|` + rawStart + `.*?` + rawEnd +
		`|(` + commentStart + `|` + rawStart + `)|(\{[{%][-+]?)`)
	lexeme = regexp.MustCompile(`(?s)^\s*((?:\s*(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'))+|\d+(?:\.\d+)?[eE][-+]?\d+|\d+\.\d+|\.?\w+|[-+]?%\}|[-+]\}\}|\*\*|//|[=!<>]=|.|$)`)
	atom   = regexp.MustCompile(`^(\w|["'][\s\S])`)
	target = regexp.MustCompile(`^(\.?\w+|[(),])$`)

	tagEnds    = []string{"%}", "-%}", "+%}", "}", "-}}", "+}}"}
	connectors = []string{"and", "or", "not", "in", "if", "else", ",", ":", "=", "==", "!=", "<", "<=", ">", ">="}
	operators  = [][]string{{"+", "-"}, {"~"}, {"*", "/", "//", "%"}, {"**"}} // by precedence
)

// rewriter is a recursive-descent parser whose methods return the rewritten text of what they have read.
type rewriter struct {
	rest   string // the source after token
	token  string // the next token; empty at the end and after an error
	breaks int    // line breaks that were skipped in the current tag
	tokens int    // that were read in the current tag
	err    error
}

// rewrite rewrites a template for MiniJinja. Each tag starts in the same line as before.
func rewrite(source string) (string, error) {
	var out strings.Builder
	r, literal := &rewriter{rest: source}, 0
	for r.err == nil {
		at := tagStart.FindStringSubmatchIndex(r.rest)
		if at == nil {
			return out.String() + r.rest, nil
		}
		out.WriteString(r.rest[:at[1]])
		text := r.rest[:at[1]]
		r.rest, literal = r.rest[at[1]:], literal+at[1]
		if at[2] >= 0 {
			r.err = fmt.Errorf("%.20q is never closed", text[at[2]:])
		}
		if at[4] < 0 { // a comment or a raw block
			continue
		}
		r.breaks, r.tokens = 0, 0
		r.next()
		if text[at[4]+1] == '%' {
			fmt.Fprintf(&out, ` if %d|py("spend") %%}{%% endif %%}{%% %s `, literal, r.statement())
			literal = 0
		} else {
			fmt.Fprintf(&out, " %s ", r.expression(tagEnds...))
		}
		r.check(slices.Contains(tagEnds, r.token)) // or the rest of the tag would not be rewritten
		out.WriteString(strings.Repeat("\n", r.breaks) + r.token)
	}
	return "", fmt.Errorf("line %d: %w", 1+strings.Count(source[:len(source)-len(r.rest)], "\n"), r.err)
}

// next consumes a token and returns it.
func (r *rewriter) next() (token string) {
	token, r.token = r.token, ""
	if r.tokens++; r.tokens > maxTagTokens && r.err == nil {
		r.err = fmt.Errorf("a tag has more than the limit of %d tokens", maxTagTokens)
	}
	if r.err == nil {
		m := lexeme.FindStringSubmatch(r.rest)
		r.rest, r.token, r.breaks = r.rest[len(m[0]):], m[1], r.breaks+strings.Count(m[0], "\n")-strings.Count(m[1], "\n")
	}
	return token
}

// expect consumes a token, which must match a pattern.
func (r *rewriter) expect(pattern *regexp.Regexp) string {
	r.check(pattern.MatchString(r.token))
	return r.next()
}

// check records an error if the next token is not valid.
func (r *rewriter) check(valid bool) {
	if r.err == nil && !valid {
		r.err = fmt.Errorf("invalid or unsupported syntax at %q", r.token)
	}
}

// until calls read until the next token is one of ends.
func (r *rewriter) until(ends []string, read func() string) (parts []string) {
	for r.err == nil && !slices.Contains(ends, r.token) {
		parts = append(parts, read())
	}
	return parts
}

func (r *rewriter) statement() string {
	names := func(ends ...string) string {
		return strings.Join(r.until(append(ends, tagEnds...), func() string { return r.expect(target) }), " ")
	}
	switch kind := r.next(); kind {
	case "generation": // marks the answers, which Encode finds without it
		return "if true"
	case "endgeneration":
		return "endif"
	case "for":
		return "for " + names("in") + " " + r.next() + " " + r.iteration()
	case "macro", "call":
		return kind + r.arguments() + " " + r.named() + r.expression(tagEnds...)
	case "filter": // MiniJinja would apply only the last of several filters to a block
		return "filter " + r.named()
	case "set":
		kind += " " + names("=", "|")
		if r.token == "|" {
			return kind + r.next() + r.named()
		} else if r.token != "=" {
			return kind
		}
		return kind + r.next() + checked("("+r.expression(tagEnds...)+")")
	default:
		return kind + " " + r.expression(tagEnds...)
	}
}

// iteration reads what follows the word in of a loop: the items, a condition if there is one, and perhaps the word recursive.
func (r *rewriter) iteration() string {
	terms, recursive := r.until(tagEnds, r.term), ""
	if n := len(terms) - 1; n > 0 && terms[n] == "recursive" && !slices.Contains(connectors, terms[n-1]) {
		// The body charges the items of each level, since the template can call loop by another name.
		terms, recursive = terms[:n], ` recursive %}{% if loop.first and [0]|py("*", loop.length) %}{% endif `
	}
	end := slices.Index(append(terms, "if"), "if")
	return each(strings.Join(terms[:end], " ")) + strings.Join(terms[end:], " ") + recursive
}

func each(items string) string { return "(" + items + `)|py("each") ` }

func checked(value string) string { return "(" + value + `|py("check"))` }

func (r *rewriter) expression(ends ...string) string { return strings.Join(r.until(ends, r.term), " ") }

// term reads arithmetic, an unpacked argument, or a token between two such terms, which needs no rewriting.
func (r *rewriter) term() string {
	switch {
	case slices.Contains(connectors, r.token):
		return r.next()
	case r.token == "*":
		return r.next() + each(r.expression(",", ")"))
	case r.token == "**":
		return r.next() + checked("("+r.expression(",", ")")+")")
	}
	return r.binary(0)
}

// enclosed reads the terms between two brackets, and the brackets.
func (r *rewriter) enclosed(end string) []string {
	r.next()
	defer r.next()
	return r.until([]string{end}, r.term)
}

// arguments reads the arguments of a call, if there is one.
func (r *rewriter) arguments() string {
	if r.token != "(" {
		return ""
	}
	return "(" + strings.Join(r.enclosed(")"), " ") + ")"
}

func (r *rewriter) binary(level int) string {
	if level == len(operators) {
		return r.suffixes(r.primary())
	}
	left := r.binary(level + 1)
	for slices.Contains(operators[level], r.token) {
		if op, right := r.next(), r.binary(level+1); strings.Contains("+~*%", op) {
			left = fmt.Sprintf("%s|py(%q, %s)", left, op, right)
		} else {
			left = fmt.Sprintf("(%s %s %s)", left, op, right)
		}
	}
	return left
}

// named reads the name of a filter, a test or a macro, and its arguments.
func (r *rewriter) named() string { return r.expect(atom) + r.arguments() }

// suffixes reads the attributes, subscripts, calls, filters and tests that follow the value out.
func (r *rewriter) suffixes(out string) string {
	for {
		switch {
		case r.token == "(" && out == "loop":
			out = checked("loop(" + each(r.arguments()) + ")")
		case r.token == "(":
			out = checked(out + r.arguments())
		case r.token == "[":
			parts := r.enclosed("]")
			out += "[" + strings.Join(parts, " ") + "]"
			if slices.Contains(parts, ":") {
				out = checked(out)
			}
		case r.token == "|":
			out += r.next() + r.named() + `|py("check")`
		case r.token == "is":
			out += " " + r.next() + " "
			if r.token == "not" {
				out += r.next() + " "
			}
			out += r.named()
		case !strings.HasPrefix(r.token, "."):
			return out
		default:
			name := r.next()
			if r.token != "(" || out == "loop" { // which has its own methods
				out += name
			} else {
				out = fmt.Sprintf("(%s|py(%q, %s)", out, name, r.arguments()[1:])
			}
		}
	}
}

func (r *rewriter) primary() string {
	switch r.token {
	case "-":
		return r.next() + r.suffixes(r.primary())
	case "(":
		return checked(r.arguments()) // it may be a tuple
	case "[":
		return checked("[" + strings.Join(r.enclosed("]"), " ") + "]")
	case "{":
		parts := r.enclosed("}")
		for i := slices.Index(parts, ":"); i >= 0; i = slices.Index(parts, ":") {
			parts[i] = ","
		}
		return "([" + strings.Join(parts, " ") + `]|py("dict"))`
	}
	return r.expect(atom)
}
