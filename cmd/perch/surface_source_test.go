package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

const modulePrefix = "github.com/perch-gitops/perch/"

// unexported names a type that this package cannot refer to, as in "sync/fleet.record".
type unexported string

// foreignTypes holds the types from outside the module that unexported types may contain.
var foreignTypes = []reflect.Type{reflect.TypeFor[time.Time](), reflect.TypeFor[time.Duration]()}

// sourceTypes reads unexported types from the module's source code. It loads no dependency, which would take seconds.
type sourceTypes struct {
	t        *testing.T
	files    *token.FileSet
	packages map[string]*types.Package
	foreign  map[types.Type]reflect.Type
}

func newSourceTypes(t *testing.T) *sourceTypes {
	return &sourceTypes{t: t, files: token.NewFileSet(), packages: map[string]*types.Package{}, foreign: map[types.Type]reflect.Type{}}
}

// typeOf returns the type of a value. For the name of an unexported type, it returns a type with the same JSON encoding.
func (s *sourceTypes) typeOf(value any) reflect.Type {
	name, isName := value.(unexported)
	if !isName {
		return reflect.TypeOf(value)
	}
	dir, typeName, _ := strings.Cut(string(name), ".")
	pkg, err := s.Import(modulePrefix + dir)
	if err != nil {
		s.t.Fatalf("load %s: %v", name, err)
	}
	object := pkg.Scope().Lookup(typeName)
	if object == nil {
		s.t.Fatalf("type %s does not exist; if it was renamed, update surface_tables_test.go", name)
	}
	return s.convert(string(name), object.Type())
}

// Import implements types.Importer. A package from outside the module declares only its foreignTypes.
func (s *sourceTypes) Import(importPath string) (*types.Package, error) {
	if pkg := s.packages[importPath]; pkg != nil {
		return pkg, nil
	}
	dir, isInModule := strings.CutPrefix(importPath, modulePrefix)
	if !isInModule {
		s.packages[importPath] = s.newForeignPackage(importPath)
		return s.packages[importPath], nil
	}
	listing, err := build.ImportDir(filepath.Join("../..", dir), 0)
	if err != nil {
		return nil, err
	}
	var files []*ast.File
	for _, name := range listing.GoFiles {
		file, err := parser.ParseFile(s.files, filepath.Join(listing.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	// References to the missing dependencies are errors. They matter only in a type that convert visits, which rejects them.
	config := types.Config{Importer: s, IgnoreFuncBodies: true, Error: func(error) {}}
	s.packages[importPath], _ = config.Check(importPath, s.files, files, nil)
	return s.packages[importPath], nil
}

func (s *sourceTypes) newForeignPackage(importPath string) *types.Package {
	pkg := types.NewPackage(importPath, path.Base(importPath))
	for _, foreign := range foreignTypes {
		if foreign.PkgPath() == importPath {
			name := types.NewTypeName(token.NoPos, pkg, foreign.Name(), nil)
			s.foreign[types.NewNamed(name, types.NewStruct(nil, nil), nil)] = foreign
			pkg.Scope().Insert(name)
		}
	}
	pkg.MarkComplete()
	return pkg
}

// convert returns a type with the same JSON encoding as typ. The location describes typ in errors.
func (s *sourceTypes) convert(location string, typ types.Type) reflect.Type {
	if foreign := s.foreign[types.Unalias(typ)]; foreign != nil {
		return foreign
	}
	for _, method := range []string{"MarshalJSON", "MarshalText"} {
		if found, _, _ := types.LookupFieldOrMethod(typ, true, nil, method); found != nil {
			s.t.Fatalf("%s has the method %s, so its source does not show its encoding; export the type", location, method)
		}
	}
	switch typ := typ.Underlying().(type) {
	case *types.Pointer:
		return s.convert(location, typ.Elem())
	case *types.Slice:
		return reflect.SliceOf(s.convert(location, typ.Elem()))
	case *types.Map:
		return reflect.MapOf(reflect.TypeFor[string](), s.convert(location, typ.Elem()))
	case *types.Struct:
		return s.convertStruct(location, typ)
	case *types.Basic:
		switch {
		case typ.Kind() == types.Byte:
			return reflect.TypeFor[byte]()
		case typ.Info()&types.IsNumeric != 0:
			return reflect.TypeFor[float64]()
		case typ.Info()&types.IsString != 0:
			return reflect.TypeFor[string]()
		case typ.Info()&types.IsBoolean != 0:
			return reflect.TypeFor[bool]()
		}
	}
	s.t.Fatalf("%s has an unsupported type (%s); if it is from another module, add it to foreignTypes", location, typ)
	return nil
}

func (s *sourceTypes) convertStruct(location string, typ *types.Struct) reflect.Type {
	var fields []reflect.StructField
	for i := range typ.NumFields() {
		field := typ.Field(i)
		tag := reflect.StructTag(typ.Tag(i))
		isEncoded := (field.Exported() || field.Embedded()) && tag.Get("json") != "-"
		if !isEncoded {
			continue
		}
		name := field.Name()
		if field.Embedded() {
			name = fmt.Sprintf("Embedded%d", i) // reflect.StructOf accepts only exported names.
		}
		fieldType := s.convert(location+"."+field.Name(), field.Type())
		fields = append(fields, reflect.StructField{Name: name, Type: fieldType, Tag: tag, Anonymous: field.Embedded()})
	}
	return reflect.StructOf(fields)
}
