package kbpublisher

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestEveryExportedNameIsForwarded(t *testing.T) {
	if own, original := exportedNames(t, "."), exportedNames(t, "../../kbpublisher"); len(own) == 0 || !slices.Equal(own, original) {
		t.Errorf("this package exports\n%v\nbut the original one\n%v", own, original)
	}
}

func exportedNames(t *testing.T, directory string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(directory, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for name := range file.Scope.Objects {
			if ast.IsExported(name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return names
}
