package guess

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/tabular"
)

// guessNested finds the features that are vectors or objects. The reader spreads them over several columns.
func (l *evidence) guessNested(ctx context.Context) error {
	if l.input != "" {
		return nil
	}
	shapes, err := l.NestedColumns(ctx)
	l.nested = map[int]bool{}
	for i, shape := range shapes {
		if shape != nil && !l.used[i] {
			l.nested[i], l.Columns[i] = true, fmt.Sprintf("%s: %v", tabular.ShownName(l.Header[i]), shape)
			l.Impute = l.Impute || shape.Keys != nil // an object may lack a key
		}
	}
	return err
}
