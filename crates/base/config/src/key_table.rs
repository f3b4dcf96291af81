//! The table of the keys of a configuration. A new key needs a field in its struct and a row in its table.

/// How values of type `T` are written.
pub(crate) struct Syntax<T> {
    /// The valid values, for error messages.
    pub(crate) expected: &'static str,
    /// Returns `None` if the value is invalid.
    pub(crate) parse: fn(&str) -> Option<T>,
    pub(crate) print: fn(&T) -> String,
    /// Whether a value can be a secret. Error messages do not contain it then.
    pub(crate) is_secret: bool,
}

/// A key of the configuration `C`.
pub(crate) struct Key<C> {
    pub(crate) name: &'static str,
    pub(crate) expected: &'static str,
    /// Returns `None` and changes nothing if the value is invalid.
    pub(crate) set: fn(&mut C, &str) -> Option<()>,
    pub(crate) print: fn(&C) -> String,
    pub(crate) is_secret: bool,
    /// Whether the key was added after the first release.
    pub(crate) is_later: bool,
}

pub(crate) const BOOLEAN: Syntax<bool> =
    Syntax::new("true or false", |text| text.parse().ok(), bool::to_string);

impl<T> Syntax<T> {
    pub(crate) const fn new(
        expected: &'static str,
        parse: fn(&str) -> Option<T>,
        print: fn(&T) -> String,
    ) -> Self {
        Self {
            expected,
            parse,
            print,
            is_secret: false,
        }
    }

    pub(crate) const fn secret(mut self) -> Self {
        self.is_secret = true;
        self
    }
}

/// The names of all keys, in the order of the table.
pub(crate) const fn names<C, const N: usize>(table: &[Key<C>]) -> [&'static str; N] {
    assert!(table.len() == N, "the number of keys has changed");
    let mut names = [""; N];
    let mut index = 0;
    while index < N {
        names[index] = table[index].name;
        index += 1;
    }
    names
}

/// The names of the keys that were added after the first release, in the order of the table.
pub(crate) const fn later_names<C, const N: usize>(table: &[Key<C>]) -> [&'static str; N] {
    let mut names = [""; N];
    let (mut index, mut count) = (0, 0);
    while index < table.len() {
        if table[index].is_later {
            names[count] = table[index].name;
            count += 1;
        }
        index += 1;
    }
    assert!(count == N, "the number of later keys has changed");
    names
}

/// Defines the constant `TABLE` with the keys of a configuration, and implements `Default` for it.
///
/// A row is `name => field = default, syntax;`. It ends with `, is_later: true` if the first release lacks the key.
macro_rules! key_table {
    ($config:ty: $($name:expr => $field:ident = $default:expr, $syntax:expr $(, is_later: $is_later:literal)?;)+) => {
        const TABLE: &[$crate::key_table::Key<$config>] = &[$($crate::key_table::Key {
            name: $name,
            expected: $syntax.expected,
            set: |config, text| ($syntax.parse)(text).map(|value| config.$field = value),
            print: |config| ($syntax.print)(&config.$field),
            is_secret: $syntax.is_secret,
            is_later: false $(|| $is_later)?,
        }),+];

        impl Default for $config {
            fn default() -> Self {
                Self { $($field: $default),+ }
            }
        }
    };
}

pub(crate) use key_table;
