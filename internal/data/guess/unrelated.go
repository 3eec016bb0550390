package guess

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// This file leaves out the columns of texts and IDs that tell nothing about the targets, such as the names of
// customers. A network would use them to memorize its training rows, before it has learned the other columns.

// ignoreUnrelated leaves out such columns, and returns the IDs that remain. Those in kept always do.
func (l *evidence) ignoreUnrelated(ctx context.Context, ids, kept, targets []int) ([]int, error) {
	const (
		fewestRows   = 200     // fewer could hide a strong effect
		mostRows     = 500_000 // more get few passes, and their sample could hide the effect of a rare ID
		mostSuspects = 8       // more have too many pairs to test, so only the texts are judged
	)
	isFree := func(i int) bool { return l.Header[i] != l.SplitByGroup && !l.nested[i] }
	isText := func(i int) bool { return !slices.Contains(ids, i) && l.isFreeText(i) }
	suspects := l.unused(func(i int) bool {
		return isFree(i) && (slices.Contains(ids, i) || isText(i) || l.hasRareCategories(i))
	})
	others := l.unused(func(i int) bool {
		_, isDate := l.dateOrder(&l.surveys[i])
		return isFree(i) && (l.isFeature(i) || isDate) && !slices.Contains(suspects, i)
	})
	if len(suspects) > mostSuspects {
		others = append(others, slices.DeleteFunc(slices.Clone(suspects), isText)...)
		suspects = slices.DeleteFunc(suspects, func(i int) bool { return !isText(i) })
	}
	canJudge := !l.isSample && l.Images == nil && len(l.Train) >= fewestRows && len(l.Train) < mostRows
	isOpen := func(i int) bool { return !slices.Contains(kept, i) }
	if !canJudge || !slices.ContainsFunc(suspects, isOpen) {
		return ids, nil
	}
	s, err := l.studyOf(ctx, targets, others, suspects, isText)
	if err != nil {
		return nil, err
	}
	var unrelated []int
	hasRest := slices.ContainsFunc(others, l.isFeature)
	for k, i := range suspects {
		if !isOpen(i) || s.isRelated(k) {
			hasRest = hasRest || !isText(i)
		} else {
			unrelated = append(unrelated, i)
		}
	}
	if !hasRest {
		return ids, nil
	}
	for _, i := range unrelated {
		name, remedy := l.Header[i], ""
		if !isText(i) && l.SplitByGroup == "" { // the flag would also end that split
			remedy = fmt.Sprintf("; to keep it, use %s", advice.Flag("ids", name))
		}
		l.Ignore, l.used[i] = append(l.Ignore, name), true
		l.Categories = slices.DeleteFunc(l.Categories, func(other string) bool { return other == name })
		const note = "Column %s is ignored: it shows no relation to the target, so the model would only memorize it%s"
		l.note(note, tabular.ShownName(name), remedy)
	}
	return slices.DeleteFunc(ids, func(i int) bool { return l.used[i] }), nil
}

// isFreeText reports whether a column becomes a text input, unless it has another role.
func (l *evidence) isFreeText(i int) bool {
	example := l.surveys[i].Others.Field
	isFile := imagefile.IsPath(example) || audioFile.MatchString(example)
	return (l.hasTexts(i) || l.repeatsTexts(i)) && l.words[i] >= phrase && !isFile
}

// hasRareCategories reports whether a column would get a wide one-hot vector, with few rows for each element.
func (l *evidence) hasRareCategories(i int) bool {
	const enoughRows = 100
	isOneHot := l.hasCategories(i) && l.hasValues(i)
	return isOneHot && l.surveys[i].Distinct() >= manyValues/2 && !l.repeats(i, 1, enoughRows)
}

// studyOf reads some columns of the sample.
func (l *evidence) studyOf(
	ctx context.Context, targets, others, suspects []int, isText func(int) bool,
) (*study, error) {
	const mostOthers, mostBytes = 32, 4096 // they bound the time and the memory
	others = others[:min(len(others), mostOthers)]
	columns, values := slices.Concat(targets, others, suspects), make([][]string, len(l.Header))
	columns = slices.Compact(slices.Sorted(slices.Values(columns)))
	err := l.EachOf(ctx, l.sample, columns, func(_ int, fields [][]byte) error {
		if slices.ContainsFunc(targets, func(i int) bool { return len(column.Trim(fields[i])) == 0 }) {
			return nil
		}
		for _, i := range columns {
			field := column.Trim(fields[i])
			values[i] = append(values[i], string(field[:min(len(field), mostBytes)]))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	s := &study{}
	byValue := func(i int) grouping { return l.groupByValue(values[i], &l.surveys[i]) }
	for _, i := range others {
		s.others = append(s.others, byValue(i))
	}
	for _, i := range targets {
		s.addTarget(byValue(i))
	}
	for _, i := range suspects {
		if !isText(i) {
			s.suspects = append(s.suspects, suspect{grouping: byValue(i), isID: true})
			continue
		}
		words, err := groupByWord(values[i])
		if err != nil {
			return nil, err
		}
		s.suspects = append(s.suspects, suspect{grouping: words})
	}
	return s, nil
}

// groupByValue groups the rows of a column. Numbers and dates are ordered by size, and other values as texts.
func (l *evidence) groupByValue(values []string, s *column.Survey) (g grouping) {
	order, isDate := l.dateOrder(s)
	decimalComma := s.Seen(column.Comma).N > 0
	numbers, rows := make([]float64, len(values)), make([]int, len(values))
	for row, value := range values {
		rows[row] = row
		if isDate {
			t, _, _ := column.ParseDate([]byte(value), order) // an invalid date comes first
			numbers[row] = float64(t.Unix())
		} else if n, ok := column.Parse([]byte(value)); ok {
			numbers[row] = n.Value(decimalComma)
		}
	}
	slices.SortFunc(rows, func(a, b int) int {
		if numbers[a] != numbers[b] {
			return cmp.Compare(numbers[a], numbers[b])
		}
		return cmp.Or(cmp.Compare(values[a], values[b]), a-b)
	})
	first := 0
	for k, row := range rows {
		if k+1 == len(rows) || values[rows[k+1]] != values[row] {
			g, first = append(g, rows[first:k+1]), k+1
		}
	}
	return g
}

// groupByWord groups the rows of a column by each word that a first job would read. The padding counts as one.
func groupByWord(texts []string) (grouping, error) {
	counter := text.NewCounter(Texts(len(texts), func(row int) string { return texts[row] }))
	for _, t := range texts {
		counter.Add(t)
	}
	tokenizer, err := counter.Tokenizer()
	if err != nil {
		return nil, err
	}
	g, words := make(grouping, len(tokenizer.Words)+1), make([]int32, tokenizer.MaxLen)
	for row, t := range texts {
		tokenizer.Encode(t, words)
		for _, word := range words {
			if rows := g[word]; len(rows) == 0 || rows[len(rows)-1] != row {
				g[word] = append(rows, row)
			}
		}
	}
	return g, nil
}
