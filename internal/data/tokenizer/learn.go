package tokenizer

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// learner learns BPE merges: it repeatedly merges the most frequent adjacent pair until the vocabulary size is reached (Sennrich
// et al., 2016).
type learner struct {
	prefix string // of tokens that are not at the beginning of a word
	tokens []string
	ids    vocabulary
	words  [][]int32 // as tokens
	counts []int     // of each word

	pairs  map[[2]int32]int     // frequency of each adjacent pair
	places map[[2]int32][]int32 // words that contain pairs not yet in the queue
	queue  queue[pairCount]
	merges [][2]int32
}

// pairCount is an adjacent pair of tokens with its frequency and the words that contain it.
type pairCount struct {
	pair  [2]int32
	count int
	words []int32
}

// Before orders by descending frequency, then by id, as Hugging Face does.
func (n pairCount) Before(other pairCount) bool {
	return cmp.Or(cmp.Compare(other.count, n.count), cmp.Compare(n.pair[0], other.pair[0]), cmp.Compare(n.pair[1], other.pair[1])) < 0
}

func newLearner(special []string, prefix string) *learner {
	l := &learner{prefix: prefix, ids: vocabulary{}, pairs: map[[2]int32]int{}, places: map[[2]int32][]int32{}}
	for _, s := range special {
		l.token(s)
	}
	return l
}

// token returns the id of a token, adding it if it is new.
func (l *learner) token(s string) int32 {
	id, known := l.ids[s]
	if !known {
		id = int32(len(l.tokens))
		l.ids[s] = id
		l.tokens = append(l.tokens, s)
	}
	return id
}

// alphabet adds a token for each character of the words and of always, keeping only the most frequent if there are more than
// most. It then splits the words into these tokens.
func (l *learner) alphabet(words []counted, most int, always []rune) {
	count := map[rune]int{}
	for _, w := range words {
		for _, r := range w.word {
			count[r] += w.n
		}
	}
	for _, r := range always {
		count[r] = 1 << 62
	}
	kept := slices.Collect(maps.Keys(count))
	if most > 0 && len(kept) > most {
		slices.SortFunc(kept, func(a, b rune) int { return cmp.Or(cmp.Compare(count[b], count[a]), cmp.Compare(a, b)) })
		kept = kept[:most]
	}
	slices.Sort(kept)
	for _, r := range kept {
		l.token(string(r))
	}
	for _, w := range words {
		var ids []int32
		for i, r := range w.word {
			id, there := l.ids[string(r)]
			if !there {
				continue
			}
			if i > 0 {
				id = l.token(l.prefix + string(r))
			}
			ids = append(ids, id)
		}
		l.words, l.counts = append(l.words, ids), append(l.counts, w.n)
	}
}

// learn merges pairs until there are size tokens, or no pair occurs at least least times.
func (l *learner) learn(size, least int) {
	for i, w := range l.words {
		for j := 1; j < len(w); j++ {
			l.change([2]int32{w[j-1], w[j]}, int32(i), 1)
		}
	}
	l.enqueue()
	for len(l.tokens) < size && len(l.queue) > 0 {
		top := l.queue.pop()
		if now := l.pairs[top.pair]; now != top.count {
			top.count = now
			l.queue.push(top)
			continue
		}
		if top.count < max(1, least) {
			break
		}
		id := l.token(l.tokens[top.pair[0]] + strings.TrimPrefix(l.tokens[top.pair[1]], l.prefix))
		l.merges = append(l.merges, top.pair)
		for _, w := range top.words {
			l.merge(w, top.pair, id)
		}
		l.enqueue()
	}
}

// change updates the frequency of a pair for one word.
func (l *learner) change(pair [2]int32, word int32, by int) {
	l.pairs[pair] += by * l.counts[word]
	if by > 0 {
		if at := l.places[pair]; len(at) == 0 || at[len(at)-1] != word {
			l.places[pair] = append(at, word)
		}
	}
}

// enqueue moves new pairs to the queue.
func (l *learner) enqueue() {
	for pair, words := range l.places { // map order is irrelevant: the queue is totally ordered
		if n := l.pairs[pair]; n > 0 {
			l.queue.push(pairCount{pair, n, words})
		}
	}
	clear(l.places)
}

// merge replaces a pair in a word with its token.
func (l *learner) merge(word int32, pair [2]int32, id int32) {
	w := l.words[word]
	n := 0 // tokens of the new word
	for i := 0; i < len(w); i++ {
		if w[i] != pair[0] || i+1 == len(w) || w[i+1] != pair[1] {
			w[n] = w[i]
			n++
			continue
		}
		if n > 0 {
			l.change([2]int32{w[n-1], pair[0]}, word, -1)
			l.change([2]int32{w[n-1], id}, word, 1)
		}
		if i+2 < len(w) {
			l.change([2]int32{pair[1], w[i+2]}, word, -1)
			l.change([2]int32{id, w[i+2]}, word, 1)
		}
		w[n] = id
		n++
		i++
	}
	l.words[word] = w[:n]
}

// list returns the merges as strings. A pair that was merged twice keeps its last rank, as in Hugging Face.
func (l *learner) list() mergeList {
	last := map[[2]int32]int{}
	for i, m := range l.merges {
		last[m] = i
	}
	list := make(mergeList, 0, len(last))
	for i, m := range l.merges {
		if last[m] == i {
			list = append(list, [2]string{l.tokens[m[0]], l.tokens[m[1]]})
		}
	}
	return list
}
