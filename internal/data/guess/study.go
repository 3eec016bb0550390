package guess

import (
	"math"
	"slices"
)

// This file tests whether rows that share a word or an ID have more similar targets than by chance. If K values with
// small, random effects reach z standard deviations in N rows, the best model gains about 2z²/N of the variance from
// them, whatever K is. An effect that the test misses is therefore also too weak to be learned. In a sample
// of an eighth of the rows, the bound is 64 times as high, but N is then so large that it stays below 0.3 %.
//
// Sums have a fixed order, and products are rounded, so that every processor decides alike.

// The standard deviations from which a column is related. Interactions need more, since many are tested.
const (
	mainEffect  = 3
	interaction = 4.5
)

// A grouping lists the rows that have each value or word of a column.
type grouping [][]int

// A signal has a number for each row.
type signal []float64

// A suspect is a column that a network could memorize.
type suspect struct {
	grouping
	isID bool // each row is in one group
}

// A study holds the columns of a table for these tests.
type study struct {
	suspects  []suspect
	others    []grouping // numbers, dates and categories
	targets   []signal
	residuals []signal // what an additive model of the others leaves of each target
}

// addTarget adds the ranks of a target. Classes have no order, so it also adds whether a row has each frequent value.
func (s *study) addTarget(g grouping) {
	const mostClasses, rarestClass = 8, 20
	ranks := g.ranks()
	signals := []signal{ranks}
	for _, rows := range g {
		isFrequent := len(g) <= mostClasses || rarestClass*len(rows) >= len(ranks)
		if len(g) > 2 && len(signals) <= mostClasses && isFrequent {
			is := make(signal, len(ranks))
			is.add(rows, 1)
			signals = append(signals, is)
		}
	}
	for _, y := range signals {
		s.targets, s.residuals = append(s.targets, y.standardized()), append(s.residuals, s.residual(y))
	}
}

// residual fits a step function of each of the other columns to y, by backfitting, and returns what remains.
func (s *study) residual(y signal) signal {
	const rounds, mostSteps, rowsPerStep = 3, 32, 4
	y = slices.Clone(y)
	fewestRows := max(len(y)/mostSteps, rowsPerStep*len(s.others))
	var step []int
	for range rounds {
		for _, g := range s.others {
			for k, rows := range g {
				step = append(step, rows...)
				if len(step) >= fewestRows || k+1 == len(g) || len(g[k+1]) >= fewestRows {
					y.add(step, -y.effectOf(step).sum/float64(len(step)))
					step = step[:0]
				}
			}
		}
	}
	return y.standardized()
}

// isRelated reports whether suspect k tells something about a target: alone, beside the other columns, by changing the
// slope of one of them, or together with another ID.
func (s *study) isRelated(k int) bool {
	c := s.suspects[k]
	alone := func(y signal) bool { return c.explains(y, mainEffect) }
	if slices.ContainsFunc(s.targets, alone) || slices.ContainsFunc(s.residuals, alone) {
		return true
	}
	for _, other := range s.others {
		x := other.ranks().standardized()
		if slices.ContainsFunc(s.residuals, func(y signal) bool { return c.explains(y.times(x), interaction) }) {
			return true
		}
	}
	for j, other := range s.suspects {
		together := func(y signal) bool { return c.explainsWith(other.grouping, y) }
		if j != k && c.isID && other.isID && slices.ContainsFunc(s.residuals, together) {
			return true
		}
	}
	return false
}

// explains reports whether many groups have an effect on a standardized signal, or one has a strong effect.
func (g grouping) explains(y signal, deviations float64) bool {
	const strong = 5.5 // standard deviations, which none of thousands of groups reaches by chance
	var all agreement
	for _, rows := range g {
		e := y.effectOf(rows)
		if e.sum*e.sum > strong*strong*max(e.squares, e.rows) {
			return true
		}
		all.add(e)
	}
	return all.exceeds(deviations)
}

// explainsWith reports whether two columns of IDs explain a standardized signal together, as users and items do. Then
// the rows of one pair agree, or two users who agree on one item also do on others.
func (g grouping) explainsWith(items grouping, y signal) bool {
	const mostUsers = 256 // of an item, since the time grows with their square
	type rating struct {
		user  int
		value float64
	}
	itemOf := make([]int, len(y))
	y = slices.Clone(y)
	for item, rows := range items {
		y.add(rows, -y.effectOf(rows).sum/float64(len(rows))) // the effect of an item alone is no agreement
		for _, row := range rows {
			itemOf[row] = item
		}
	}
	y = y.standardized()
	if g.explains(y, mainEffect) { // the items have hidden it
		return true
	}
	var pairs, tastes agreement
	ratings, own, shared := make([][]rating, len(items)), newTally(len(items)), newTally(len(g))
	for user, rows := range g {
		for _, row := range rows {
			own.add(itemOf[row], y[row])
		}
		own.drain(func(item int, e effect) {
			pairs.add(e)
			value := e.sum / math.Sqrt(e.rows)
			for _, earlier := range ratings[item] {
				// The subtraction of the item's mean has given two of its rows a negative covariance.
				shared.add(earlier.user, float64(value*earlier.value)+1/float64(len(items[item])))
			}
			if len(ratings[item]) < mostUsers {
				ratings[item] = append(ratings[item], rating{user, value})
			}
		})
		shared.drain(func(_ int, e effect) { tastes.add(e) })
	}
	return pairs.exceeds(interaction) || tastes.exceeds(interaction)
}

// An agreement sums the products of all pairs of numbers within groups. If the numbers are independent, with mean 0
// and variance 1, the sum has mean 0 and the given variance.
type agreement struct{ sum, variance float64 }

func (a *agreement) add(group effect) {
	if group.rows > 1 {
		a.sum += (float64(group.sum*group.sum) - group.squares) / group.rows
		a.variance += 2 * (group.rows - 1) / group.rows
	}
}

func (a *agreement) exceeds(deviations float64) bool { return a.sum > deviations*math.Sqrt(a.variance) }

// A tally collects the effects of a few among many keys.
type tally struct {
	effects []effect
	keys    []int // those with an effect, in the order of their first number
}

func newTally(keys int) *tally { return &tally{effects: make([]effect, keys)} }

func (t *tally) add(key int, v float64) {
	if t.effects[key].rows == 0 {
		t.keys = append(t.keys, key)
	}
	t.effects[key] = t.effects[key].with(v)
}

// drain calls use for each effect, and empties the tally.
func (t *tally) drain(use func(key int, e effect)) {
	for _, key := range t.keys {
		use(key, t.effects[key])
		t.effects[key] = effect{}
	}
	t.keys = t.keys[:0]
}

// ranks returns the mean rank of the value in each row.
func (g grouping) ranks() signal {
	ranks, before := make(signal, len(slices.Concat(g...))), 0
	for _, rows := range g {
		ranks.add(rows, float64(before+len(rows)/2))
		before += len(rows)
	}
	return ranks
}

func (y signal) add(rows []int, v float64) {
	for _, row := range rows {
		y[row] += v
	}
}

func (y signal) effectOf(rows []int) (e effect) {
	for _, row := range rows {
		e = e.with(y[row])
	}
	return e
}

// times returns the standardized product of two signals.
func (y signal) times(x signal) signal {
	product := make(signal, len(y))
	for row := range y {
		product[row] = y[row] * x[row]
	}
	return product.standardized()
}

// standardized returns a copy with mean 0 and variance 1, or zeros for a constant.
func (y signal) standardized() signal {
	const roundingError = 1e-12
	var all effect
	for _, v := range y {
		all = all.with(v)
	}
	mean, result := all.sum/all.rows, make(signal, len(y))
	if variance := all.squares/all.rows - float64(mean*mean); variance > roundingError {
		deviation := math.Sqrt(variance)
		for row, v := range y {
			result[row] = (v - mean) / deviation
		}
	}
	return result
}
