package pairs

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// The names of the tasks, as in dlnode init --task.
const (
	Retrieval  = "retrieval"
	Similarity = "similarity"
)

// names matches the usual names of a column, in lower case and without separators. The most likely come first.
type names []string

var (
	queryNames    = names{`query|queries|anchor|querytext`, `questions?(text)?|q`, `(sentence|sent|text|question)[1a]|premise`, `prompt|instruction`}
	documentNames = names{`pos|positives?(passages?|ctxs|texts?)?`, `(document|doc|passage|context)s?(text)?`, `answers?(text)?|a|response|reply`,
		`(sentence|sent|text|question)[2b]|hypothesis`, `completion|output`}
	negativeNames = names{`(hard)?neg(atives?)?(passages?|ctxs|texts?|documents?)?\d*`}
	scoreNames    = names{`(similarity|relatedness|relevance)(score)?|score|sim`, `labels?|target|class|grade|(is)?(duplicate|relevant|selected)`}
	topicNames    = names{`category|topic|section|source|lang(uage)?|url|link|title|tags?|index`, `product|department|author|(note|comment|remark)s?`}
)

var separators = strings.NewReplacer("_", "", "-", "", " ", "", ".", "")

// among returns the columns that have one of the names.
func (n names) among(columns ...string) (found []string) {
	for _, pattern := range n {
		usual := regexp.MustCompile(`^(` + pattern + `)$`)
		for _, name := range columns {
			if usual.MatchString(separators.Replace(strings.ToLower(name))) {
				found = append(found, name)
			}
		}
	}
	return found
}

// A Survey describes the columns of a table.
type Survey struct {
	header  []string
	columns map[string]*contents
	usage   *schema.Usage
}

type contents struct {
	texts, numbers int
	questions      int    // texts with a question mark
	codes          int    // values that look like IDs
	first          string // the first value
	varies         bool
	words          float64 // in all texts
	low, high      float64 // of the numbers
}

// Look surveys a table whose fields are JSON.
func Look(ctx context.Context, r *source.Records) (*Survey, error) {
	s := &Survey{slices.Clone(r.Header), map[string]*contents{}, r.Usage}
	for _, name := range r.Header {
		s.columns[name] = &contents{low: math.Inf(1), high: math.Inf(-1)}
	}
	return s, r.Each(ctx, source.InFileOrder(slices.Concat(r.Train, r.Test)), func(_ int, fields [][]byte) error {
		for i, name := range r.Header {
			s.columns[name].add(fields[i])
		}
		return nil
	})
}

func (c *contents) add(field []byte) {
	texts, invalid := textsOf(field)
	if invalid != nil { // it is reported when the data is opened
		c.texts++
	}
	for _, text := range texts {
		c.first = cmp.Or(c.first, text)
		c.varies = c.varies || text != c.first
		if isCode(text) {
			c.codes++
		}
		if v, err := scoreOf(text); err == nil {
			c.numbers++
			c.low, c.high = min(c.low, v), max(c.high, v)
			continue
		}
		c.texts++
		c.words += words(text)
		if strings.ContainsAny(text, "?？؟") {
			c.questions++
		}
	}
}

// isCode reports whether a text is one word of ASCII with a digit, such as q17 or MED-10.
func isCode(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > unicode.MaxASCII }) && strings.ContainsAny(text, "0123456789")
}

// holdsIDs reports whether nearly all values of a column look like IDs.
func (s *Survey) holdsIDs(name string) bool {
	at := match.Column(s.header, name)
	if at < 0 {
		return false
	}
	c := s.columns[s.header[at]]
	return 10*c.codes > 9*(c.texts+c.numbers)
}

// words estimates the number of words in a text. In a script without spaces, two characters count as one.
func words(text string) float64 {
	n := 1.0
	for _, c := range text {
		if c == ' ' {
			n++
		} else if c > unicode.MaxLatin1 && unicode.In(c, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai) {
			n += 0.5
		}
	}
	return n
}

// sentence is the number of words from which a text is neither the name of a class nor that of a column.
const sentence = 5

// LacksHeader reports whether the names of the columns are rather the first record.
func (s *Survey) LacksHeader() bool {
	return slices.Concat(queryNames, documentNames).among(s.header...) == nil && slices.ContainsFunc(s.header, func(name string) bool {
		return words(name) >= sentence || strings.HasSuffix(name, "?") || strings.HasSuffix(name, ".") && words(name) > 2
	})
}

// kinds returns the columns of texts and those of numbers, without IDs.
func (s *Survey) kinds() (texts, numbers []string) {
	for _, name := range s.header {
		switch c := s.columns[name]; {
		case tabular.IsID(name):
		case c.texts > c.numbers:
			texts = append(texts, name)
		case c.low < c.high:
			numbers = append(numbers, name)
		}
	}
	return texts, numbers
}

// describe lists the columns for a message.
func (s *Survey) describe() string {
	all := slices.Clone(s.header)
	for i, name := range all {
		if c := s.columns[name]; c.texts+c.numbers == 0 {
			all[i] += " (empty)"
		}
	}
	return diag.List(all)
}

// Guess completes the columns of a task. A column is found by its name, or by its place if no other one remains.
func (s *Survey) Guess(task string, c Columns) (Columns, error) {
	texts, numbers := s.kinds()
	scores := scoreNames.among(numbers...)
	if task == Retrieval {
		c.Negatives = negativeNames.among(texts...)
	}
	choose := func(role *string, candidates []string) {
		if free := c.Unused(candidates); *role == "" && len(free) > 0 {
			*role = free[0]
		}
	}
	choose(&c.Query, queryNames.among(texts...))
	choose(&c.Document, documentNames.among(texts...))
	if n := len(c.Unused(texts)); n == 1 || n == 2 && c.Query+c.Document == "" {
		choose(&c.Query, texts)
		choose(&c.Document, texts)
	}
	if len(numbers) == 1 {
		scores = numbers
	}
	if task == Similarity {
		choose(&c.Score, scores)
	}
	switch found := c.Query != "" && c.Document != ""; {
	case task == Similarity && (!found || c.Score == ""):
		return c, fmt.Errorf("cannot find two texts and a numeric score among the columns %s (name them sentence1, sentence2 and score)", s.describe())
	case found && s.holdsIDs(c.Query) && s.holdsIDs(c.Document), !found && !slices.ContainsFunc(texts, func(name string) bool { return !s.holdsIDs(name) }):
		return c, fmt.Errorf("the columns %s hold IDs or numbers, but an embedding model learns from texts (join the texts of the queries and of "+
			"the documents into one table, with the columns query and document)", s.describe())
	case !found:
		return c, fmt.Errorf("cannot find a query and its document among the columns %s (name them query and document, or select them with "+
			"--prompt and --target of dlnode train)", s.describe())
	}
	_, err := c.In(s.header)
	return c, err
}

// Scores returns the columns of a header that are named like the score of a pair.
func Scores(header []string) []string { return scoreNames.among(header...) }

// selects reports whether the filter of the job has a condition on a column.
func (s *Survey) selects(name string) bool { return s.usage.Role(name) == schema.Selector }

// IsJudged reports whether an unused column seems to rate how well each pair matches.
func (s *Survey) IsJudged(c Columns) bool {
	return slices.ContainsFunc(c.Unused(Scores(s.header)), func(name string) bool { return s.columns[name].varies && !s.selects(name) })
}

// Unused returns those of some columns that have no role.
func (c Columns) Unused(columns []string) []string {
	return slices.DeleteFunc(slices.Clone(columns), func(name string) bool {
		return slices.ContainsFunc(c.Names(), func(used string) bool { return strings.EqualFold(used, name) })
	})
}

// HaveUsualNames reports whether the names of both texts tell their roles.
func (c Columns) HaveUsualNames() bool {
	return queryNames.among(c.Query) != nil && documentNames.among(c.Document) != nil
}

// MaxScore returns the largest magnitude of the scores, rounded up.
func (s *Survey) MaxScore(c Columns) float64 {
	largest := 1.0
	for name, scores := range s.columns {
		if c.Score != "" && strings.EqualFold(name, c.Score) {
			largest = max(largest, scores.high, -scores.low)
		}
	}
	return math.Ceil(largest)
}

// HasLongDocuments reports whether the documents are longer than the names of classes usually are.
func (s *Survey) HasLongDocuments(c Columns) bool {
	documents := s.columns[c.Document]
	return documents != nil && documents.words >= float64(sentence*documents.texts)
}

// IsSearch reports whether a table holds queries with their documents, although a classifier could predict the column target: that column
// holds queries, negatives or long documents which repeat, or it only sorts such documents by topic.
func (s *Survey) IsSearch(c Columns, target string) bool {
	long := s.HasLongDocuments(c)
	switch {
	case c.Negatives != nil, target == c.Query:
		return c.HaveUsualNames()
	case target == c.Document:
		queries := s.columns[c.Query]
		asks := queryNames.among(c.Query) != nil || documentNames.among(target) != nil || queries != nil && 2*queries.questions > queries.texts
		return long && asks && slices.Concat(scoreNames, topicNames).among(target) == nil
	}
	return long && c.HaveUsualNames() && topicNames.among(target) != nil
}

// Like returns the columns on which to evaluate a model that was trained on some columns: the same, or else those of either task.
func (s *Survey) Like(trained Columns) (Columns, error) {
	_, numbers := s.kinds()
	scores := slices.DeleteFunc(scoreNames.among(numbers...), s.selects)
	_, columnsErr := trained.In(s.header)
	switch {
	case columnsErr == nil && trained.Score != "":
		return trained, nil
	case len(scores) > 0 && (columnsErr != nil || s.columns[scores[0]].low <= 0):
		return s.Guess(Similarity, Columns{})
	case columnsErr == nil && trained.Negatives != nil:
		return trained, nil
	}
	if c, err := s.Guess(Retrieval, Columns{Query: trained.Query, Document: trained.Document}); err == nil && trained.Score == "" {
		return c, nil
	}
	c, err := s.Guess(Retrieval, Columns{})
	if err != nil || scoreNames.among(c.Names()...) != nil || s.LacksHeader() {
		return c, fmt.Errorf("an embedding model is evaluated on the columns query and document, or sentence1, sentence2 and score, but the table has %s "+
			"(rename them, or train a classifier with dlnode train DATA --from MODEL)", s.describe())
	}
	return c, nil
}
