package tabular

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
)

// The split of a row follows from its features, but which columns are features is decided on the training rows. So the rows are first split
// by the likely features. If the actual ones differ, fitting starts again with those.

// errOtherFeatures ends the first attempt of [Fit].
var errOtherFeatures = errors.New("the rows were not split by their features")

// likelyFeatures returns the columns that become features unless their values turn out to be uninformative.
func (r *Fitted) likelyFeatures() []string {
	if r.Given.Features != nil {
		return Fields(r.Given.Features)
	}
	names := slices.Concat(r.Numeric, r.Categorical, r.Names, r.embedded())
	ignored := match.Set(r.Ignore)
	for _, name := range r.Header {
		unused := r.Listed() && !r.choosesParts(name) || r.hasRole(name) || ignored[name]
		if !unused && !IsID(name) {
			names = append(names, name)
		}
	}
	return wholeColumns(r.nested, names)
}

// splitByRecord identifies the rows by their features, as far as these are known, and orders them by that.
func (r *Fitted) splitByRecord(ctx context.Context) error {
	names := r.features
	if names == nil {
		names = r.likelyFeatures()
	}
	r.compareImagesByContent()
	r.Instants, r.ListColumns = r.zonedColumns(), r.listColumns()
	if err := r.IdentifyBy(ctx, names, r.matchRule(names)); err != nil {
		return err
	}
	r.Order.Grouped = r.Order.Grouped && r.Grouping.Time == "" && r.Grouping.Group == ""
	r.Arrange()
	return nil
}

// listColumns returns the columns that the model reads as lists of IDs.
func (r *Fitted) listColumns() map[int]bool {
	lists := r.IDLists
	if r.Given.Features != nil {
		lists = r.Given.Features.IDLists
	}
	isList := map[int]bool{}
	for _, at := range r.places(listNames(lists)) {
		isList[at] = true
	}
	return isList
}

// compareImagesByContent makes rows duplicates of each other if they differ only in the names of their image files.
func (r *Fitted) compareImagesByContent() {
	isImage := map[int]bool{}
	for _, name := range r.Pictures {
		isImage[match.Column(r.Header, name)] = true
	}
	for _, c := range cmp.Or(r.Given.Features, &Transform{}).Pictures {
		isImage[match.Column(r.Header, c.Name)] = true
	}
	if len(isImage) == 0 || numerics.ImagesByPath.In(r.Numerics) {
		return
	}
	r.Dereference = func(row, at int, field []byte) []byte {
		if !isImage[at] {
			return field
		}
		return fmt.Appendf(nil, "image %x", imagefile.Digest(r.ImageDir(r.Directory, row), field))
	}
}

// matchRule returns the rule by which two rows with the given features count as duplicates.
func (r *Fitted) matchRule(features []string) record.MatchRule {
	texts := r.Texts
	if r.Given.Features != nil {
		texts = r.Given.Features.Texts
	}
	switch {
	case len(texts)+len(r.Pictures) == 0 && r.Dereference == nil:
		return record.Unrelated
	case len(texts) == 2 && len(slices.Compact(slices.Sorted(slices.Values(features)))) == 2:
		return record.SamePair
	}
	return record.SameTexts
}

// confirmFeatures identifies the rows by the features that were selected. In the first attempt, it fails if that changes their order.
func (r *Fitted) confirmFeatures(ctx context.Context, plans []featurePlan) error {
	if r.Given.Features != nil {
		return nil
	}
	first, assumed := r.features == nil, r.Keys
	r.features = r.embedded()
	for _, p := range plans {
		r.features = append(r.features, r.Header[p.at])
	}
	r.features = wholeColumns(r.nested, r.features)
	if err := r.IdentifyBy(ctx, r.features, r.matchRule(r.features)); err != nil {
		return err
	}
	if first && r.Order.Seed != 0 && !slices.Equal(assumed, r.Keys) {
		return errOtherFeatures
	}
	return nil
}
