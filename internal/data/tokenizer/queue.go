package tokenizer

// queue is a binary min-heap ordered by Before.
type queue[T interface{ Before(T) bool }] []T

func (q *queue[T]) push(item T) {
	*q = append(*q, item)
	all, i := *q, len(*q)-1
	for i > 0 {
		parent := (i - 1) / 2
		if !item.Before(all[parent]) {
			break
		}
		all[i] = all[parent]
		i = parent
	}
	all[i] = item
}

func (q *queue[T]) pop() T {
	all := *q
	top, last := all[0], all[len(all)-1]
	all = all[:len(all)-1]
	*q = all
	i := 0
	for {
		child := 2*i + 1
		if child >= len(all) {
			break
		}
		if child+1 < len(all) && all[child+1].Before(all[child]) {
			child++
		}
		if !all[child].Before(last) {
			break
		}
		all[i] = all[child]
		i = child
	}
	if len(all) > 0 {
		all[i] = last
	}
	return top
}
