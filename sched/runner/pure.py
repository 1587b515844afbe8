# Decides from the source whether the result of a function depends only on its arguments. python.py calls is_pure before
# the program runs. Everything that these lists do not name counts as impure. DESIGN.md has the reasons.
import _ast as ast  # the module ast takes longer to import than most functions run
import builtins

SYNTAX = """arg arguments Assert Assign AnnAssign AugAssign BinOp BoolOp Break Compare Constant Continue Dict DictComp
    Expr FormattedValue Global If IfExp JoinedStr keyword List ListComp NamedExpr Nonlocal Pass Raise Return Slice
    Starred Subscript Tuple UnaryOp While""".split()
OPERATORS = (ast.boolop, ast.cmpop, ast.expr_context, ast.operator, ast.unaryop)

# Calls. A name with a dot is a method.
PLAIN = """abs bin chr divmod hex isinstance len oct ord pow range repr round .append .capitalize .copy .count .endswith
    .find .get .index .insert .isalpha .isdigit .lower .lstrip .pop .remove .replace .reverse .rstrip .setdefault .split
    .splitlines .startswith .strip .title .upper""".split()
TYPES = "bool dict float int list str tuple TypeError ValueError".split()  # also allowed as values
LAZY = "enumerate reversed zip .items .keys .values".split()  # allowed only where the result is iterated at once
ITERATING = "all any dict enumerate list max min sorted sum tuple zip .extend .join".split()  # over a sole argument
SORTING = "max min sorted .sort".split()  # with a function as key
CALLS = {*PLAIN, *TYPES, *LAZY, *ITERATING, *SORTING}


def children(node):
    for field in node._fields:
        value = getattr(node, field, None)
        for child in value if isinstance(value, list) else [value]:
            if isinstance(child, ast.AST):
                yield child


def walk(node):
    nodes = [node]
    for each in nodes:
        nodes.extend(children(each))
    return nodes


def reserved(name):
    return name.startswith("__") or hasattr(builtins, name)


class Checker:
    def __init__(self, definitions):
        self.definitions = definitions
        self.functions = {d.name for d in definitions}
        self.checked = set()

    def function(self, name):
        """Checks the bodies of the program's functions with this name."""
        if reserved(name) or name not in self.functions:
            return False
        if name in self.checked:
            return True
        self.checked.add(name)
        return all(self.each(d.body) for d in self.definitions if d.name == name)

    def each(self, nodes, iterated=False):
        return all(self.pure(node, iterated) for node in nodes)

    def pure(self, node, iterated=False):
        if isinstance(node, ast.Name):
            if node.id in TYPES:
                return isinstance(node.ctx, ast.Load)
            return not reserved(node.id) and node.id not in self.functions
        if isinstance(node, ast.Call):
            return self.call(node, iterated)
        if isinstance(node, ast.FunctionDef):  # its body is checked if something calls it
            header = [child for child in children(node) if not isinstance(child, ast.stmt)]
            return not reserved(node.name) and not node.decorator_list and self.each(header)
        if isinstance(node, ast.arg) and (reserved(node.arg) or node.arg in self.functions):
            return False
        if isinstance(node, (ast.For, ast.comprehension)):
            return all(self.pure(child, child is node.iter) for child in children(node))
        if isinstance(node, ast.GeneratorExp):
            return iterated and self.each(children(node))
        return (isinstance(node, OPERATORS) or type(node).__name__ in SYNTAX) and self.each(children(node))

    def call(self, node, iterated):
        if isinstance(node.func, ast.Name):
            name = node.func.id
        elif isinstance(node.func, ast.Attribute) and self.pure(node.func.value):
            name = "." + node.func.attr
        else:
            return False
        if not self.callee(name, iterated):
            return False
        for keyword in node.keywords:
            check = self.key if name in SORTING and keyword.arg == "key" else self.pure
            if not check(keyword.value):
                return False
        return self.each(node.args, name in ITERATING and len(node.args) == 1)

    def callee(self, name, iterated=False):
        if name in LAZY:
            return iterated
        return name in CALLS or self.function(name)

    def key(self, node):
        if isinstance(node, ast.Lambda):
            return self.each(children(node))
        return isinstance(node, ast.Name) and self.callee(node.id)


def is_pure(source, function):
    tree = compile(source, "program", "exec", ast.PyCF_ONLY_AST)
    nodes = walk(tree)
    if any(isinstance(node, (ast.Import, ast.ImportFrom)) for node in nodes):
        return False
    checker = Checker([node for node in nodes if isinstance(node, ast.FunctionDef)])
    return checker.each(tree.body) and checker.function(function)
