// Package versions matches semantic versions with ranges as the nodes do, for a process without a cluster. The ranges are those
// of Cargo, which differ from those of Go's libraries in bare versions and in pre-releases.
package versions

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

const (
	number     = `0|[1-9]\d{0,17}`
	identifier = `(?:0|[1-9]\d*|\d*[A-Za-z-][0-9A-Za-z-]*)`
	suffix     = `(?:-(` + identifier + `(?:\.` + identifier + `)*))?(?:\+[0-9A-Za-z-]+(?:\.[0-9A-Za-z-]+)*)?`
	wildcard   = `\.[*xX]`
)

var (
	versionSyntax    = regexp.MustCompile(`^v?((?:` + number + `)(?:\.(?:` + number + `)){2})` + suffix + `$`)
	comparatorSyntax = regexp.MustCompile(`^(>=|<=|[=<>~^])? *((?:` + number + `)(?:\.(?:` + number + `)){0,2})((?:` + wildcard + `)*)(` + suffix + `)$`)
)

// Version is a semantic version. In a range, it can lack the last numbers.
type Version struct {
	numbers    []uint64
	preRelease string
}

// Range is a list of conditions. The empty one contains all versions.
type Range []comparator

type comparator struct {
	operator string
	Version
}

// Parse reads a version such as 1.4.2, with or without a leading v.
func Parse(text string) (Version, error) {
	fields := versionSyntax.FindStringSubmatch(text)
	if fields == nil {
		return Version{}, fmt.Errorf("%q is not a semantic version such as 1.4.2", text)
	}
	return Version{parseNumbers(fields[1]), fields[2]}, nil
}

// ParseRange reads a range such as "^1.4" or ">=1.2, <3".
func ParseRange(text string) (Range, error) {
	switch strings.TrimSpace(text) {
	case "":
		return nil, nil
	case "*", "x", "X":
		return Range{{operator: "="}}, nil
	}
	var result Range
	invalid := fmt.Errorf("%q is not a range of versions such as ^1.4 or \">=1.2, <3\"", text)
	for _, part := range strings.Split(text, ",") {
		fields := comparatorSyntax.FindStringSubmatch(strings.TrimSpace(part))
		if fields == nil {
			return nil, invalid
		}
		one, wildcards := comparator{fields[1], Version{parseNumbers(fields[2]), fields[5]}}, strings.Count(fields[3], ".")
		if len(one.numbers)+wildcards > 3 || len(one.numbers) < 3 && fields[4] != "" {
			return nil, invalid
		}
		if one.operator == "" && wildcards > 0 {
			one.operator = "="
		}
		result = append(result, one)
	}
	return result, nil
}

// Contains accepts a pre-release only if the range names a pre-release of the same version.
func (r Range) Contains(version Version) bool {
	isEligible := len(r) == 0 || version.preRelease == ""
	for _, one := range r {
		if !one.matches(version) {
			return false
		}
		isEligible = isEligible || one.preRelease != "" && compareNumbers(version.numbers, one.numbers) == 0
	}
	return isEligible
}

func (c comparator) matches(version Version) bool {
	order := compareNumbers(version.numbers, c.numbers)
	if order == 0 && len(c.numbers) == 3 {
		order = comparePreReleases(version.preRelease, c.preRelease)
	}
	isEqual := order == 0 && version.preRelease == c.preRelease
	switch c.operator {
	case "=":
		return isEqual
	case ">":
		return order > 0
	case ">=":
		return order > 0 || isEqual
	case "<":
		return order < 0
	case "<=":
		return order < 0 || isEqual
	case "~":
		return (order > 0 || isEqual) && compareNumbers(version.numbers[:2], c.numbers) == 0
	}
	// A caret fixes the numbers up to the first one that is not 0.
	fixed := 1
	for fixed < len(c.numbers) && c.numbers[fixed-1] == 0 {
		fixed++
	}
	return order >= 0 && compareNumbers(version.numbers[:fixed], c.numbers) == 0
}

// compareNumbers ignores the numbers that only one side has.
func compareNumbers(a, b []uint64) int {
	for index := 0; index < len(a) && index < len(b); index++ {
		if a[index] < b[index] {
			return -1
		} else if a[index] > b[index] {
			return 1
		}
	}
	return 0
}

func comparePreReleases(a, b string) int {
	if a == "" || b == "" {
		// A release comes after its pre-releases.
		return len(b) - len(a)
	}
	left, right := strings.Split(a, "."), strings.Split(b, ".")
	for index := 0; index < len(left) && index < len(right); index++ {
		x, y := left[index], right[index]
		switch {
		case isNumeric(x) && !isNumeric(y):
			return -1
		case !isNumeric(x) && isNumeric(y):
			return 1
		case isNumeric(x) && len(x) != len(y):
			return len(x) - len(y)
		case x != y:
			return strings.Compare(x, y)
		}
	}
	return len(left) - len(right)
}

func isNumeric(text string) bool { return strings.Trim(text, "0123456789") == "" }

// parseNumbers takes numbers that the syntax has checked.
func parseNumbers(text string) (numbers []uint64) {
	for _, field := range strings.Split(text, ".") {
		value, _ := strconv.ParseUint(field, 10, 64)
		numbers = append(numbers, value)
	}
	return numbers
}
