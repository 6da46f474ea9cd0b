//! Statement parameters.

use std::fmt::Display;

use crate::{Error, IntoValue, Result, Value, ValueError};

/// Values that can be bound to a statement's parameters.
///
/// - By position: `()`, tuples of up to twelve values of mixed types, arrays, vectors and slices of values, and
///   [`params!`](crate::params).
/// - By name: [`named!`](crate::named) and `Fields`.
pub trait IntoParams {
    /// Returns the values in parameter order. Code that accepts any parameters should call
    /// [`try_into_params`](Self::try_into_params) instead.
    ///
    /// This method cannot report an error, so a call builds only for values by position that are `Into<Value>`:
    ///
    /// ```
    /// # use ferrolite_client::{IntoParams, named};
    /// assert_eq!((1u32,).into_params(), (1u64,).try_into_params("").unwrap());
    /// assert_eq!([1].into_params(), named! { a: 1 }.try_into_params("SELECT :a").unwrap());
    /// ```
    /// ```compile_fail,E0080
    /// # use ferrolite_client::IntoParams;
    /// (1u64,).into_params();
    /// ```
    /// ```compile_fail,E0080
    /// # use ferrolite_client::{IntoParams, named};
    /// named! { a: 1 }.into_params();
    /// ```
    fn into_params(self) -> Vec<Value>;

    /// Returns the values in the order of the parameters of `sql`.
    ///
    /// # Errors
    /// Returns [`Error::Parameter`] if a value has no SQL representation or the names do not match the SQL.
    fn try_into_params(self, sql: &str) -> Result<Vec<Value>>
    where
        Self: Sized,
    {
        let _ = sql;
        Ok(self.into_params())
    }
}

/// Parameters whose binding can always fail.
pub trait FallibleParams {
    /// Implements [`IntoParams::try_into_params`].
    fn bind(self, sql: &str) -> Result<Vec<Value>>;
}

// The implementation is generic so that only a call of `into_params` evaluates the constant.
#[diagnostic::do_not_recommend]
impl<T: FallibleParams> IntoParams for T {
    fn into_params(self) -> Vec<Value> {
        const { require_infallible(false) };
        Vec::new()
    }

    fn try_into_params(self, sql: &str) -> Result<Vec<Value>> {
        self.bind(sql)
    }
}

/// Fails the build if it is evaluated as a constant with `false`.
const fn require_infallible(is_infallible: bool) {
    assert!(
        is_infallible,
        "binding these parameters can fail: call try_into_params instead of into_params"
    );
}

pub(super) fn parameter_error(name: impl Display, reason: impl Display) -> Error {
    Error::Parameter {
        name: name.to_string(),
        message: reason.to_string(),
    }
}

/// Values by position whose conversion may have failed. [`params!`](crate::params) builds them.
#[derive(Debug, Clone, Default)]
pub struct Positional {
    values: Vec<Value>,
    /// The first error, with its one-based position.
    error: Option<(usize, ValueError)>,
}

impl Positional {
    fn with(mut self, value: impl IntoValue) -> Self {
        match value.into_value() {
            Ok(value) => self.values.push(value),
            Err(error) => drop(self.error.get_or_insert((self.values.len() + 1, error))),
        }
        self
    }

    fn finish(self) -> Result<Vec<Value>> {
        match self.error {
            Some((position, error)) => Err(parameter_error(format_args!("?{position}"), error)),
            None => Ok(self.values),
        }
    }
}

impl<T: IntoValue> FromIterator<T> for Positional {
    fn from_iter<I: IntoIterator<Item = T>>(values: I) -> Self {
        let mut error = None;
        let convert = |(index, value): (usize, T)| {
            value.into_value().unwrap_or_else(|cause| {
                error.get_or_insert((index + 1, cause));
                Value::Null
            })
        };
        // A `Vec<Value>` keeps its allocation.
        let values = values.into_iter().enumerate().map(convert).collect();
        Self { values, error }
    }
}

/// Defines the methods of [`IntoParams`] with a conversion to [`Positional`].
macro_rules! by_position {
    ($($type:ident)+, |$params:pat_param| $positional:expr) => {
        fn into_params(self) -> Vec<Value> {
            const { require_infallible($($type::IS_INFALLIBLE)&&+) };
            self.try_into_params("").unwrap_or_default()
        }

        #[allow(non_snake_case, reason = "one name serves for a type and its value")]
        fn try_into_params(self, _: &str) -> Result<Vec<Value>> {
            let $params = self;
            $positional.finish()
        }
    };
}

impl FallibleParams for Positional {
    fn bind(self, _: &str) -> Result<Vec<Value>> {
        self.finish()
    }
}

impl FallibleParams for &Positional {
    fn bind(self, _: &str) -> Result<Vec<Value>> {
        self.clone().finish()
    }
}

impl IntoParams for () {
    fn into_params(self) -> Vec<Value> {
        Vec::new()
    }
}

impl<T: IntoValue> IntoParams for Vec<T> {
    by_position!(T, |values| Positional::from_iter(values));
}

impl<T: IntoValue, const N: usize> IntoParams for [T; N] {
    by_position!(T, |values| Positional::from_iter(values));
}

impl IntoParams for &[Value] {
    fn into_params(self) -> Vec<Value> {
        self.to_vec()
    }
}

impl IntoParams for &Vec<Value> {
    fn into_params(self) -> Vec<Value> {
        self.clone()
    }
}

impl<const N: usize> IntoParams for &[Value; N] {
    fn into_params(self) -> Vec<Value> {
        self.to_vec()
    }
}

macro_rules! tuples_into_params {
    ($($($name:ident)+;)*) => {
        $(impl<$($name: IntoValue),+> IntoParams for ($($name,)+) {
            by_position!($($name)+, |($($name,)+)| Positional::default()$(.with($name))+);
        })*
    };
}

tuples_into_params! {
    A;
    A B;
    A B C;
    A B C D;
    A B C D E;
    A B C D E F;
    A B C D E F G;
    A B C D E F G H;
    A B C D E F G H I;
    A B C D E F G H I J;
    A B C D E F G H I J K;
    A B C D E F G H I J K L;
}

/// Builds parameters by position from any number of values of mixed types.
///
/// The result is an array of [`Value`]s if all types are `Into<Value>`. If a conversion can fail, as for `u64`, it is
/// [`Positional`].
///
/// ```
/// use ferrolite_client::{Value, params};
///
/// let bound = params![1, "two", None::<i64>, vec![3u8]];
/// assert_eq!(bound[1], Value::Text("two".into()));
/// assert_eq!(bound[2], Value::Null);
/// ```
#[macro_export]
macro_rules! params {
    () => { () };
    ($($value:expr),+ $(,)?) => {{
        #[allow(unused_imports)]
        use $crate::__private::AppendFallible as _;
        let list = $crate::__private::Values::default();
        $(let list = $crate::__private::Next(list, $value).append();)+
        list.into_list::<{ [$(::core::stringify!($value)),+].len() }>()
    }};
}

/// The expansion of [`params!`](crate::params). Method resolution prefers the inherent `append` while all types are
/// `Into<Value>`, and otherwise falls back to the trait.
#[doc(hidden)]
pub mod macro_support {
    use super::{IntoValue, Positional, Value};

    #[derive(Debug, Default)]
    pub struct Values(Vec<Value>);

    #[derive(Debug)]
    pub struct Next<L, T>(pub L, pub T);

    impl<T: Into<Value>> Next<Values, T> {
        pub fn append(mut self) -> Values {
            self.0.0.push(self.1.into());
            self.0
        }
    }

    pub trait AppendFallible {
        fn append(self) -> Positional;
    }

    impl<T: IntoValue> AppendFallible for Next<Values, T> {
        fn append(self) -> Positional {
            Positional::from_iter(self.0.0).with(self.1)
        }
    }

    impl<T: IntoValue> AppendFallible for Next<Positional, T> {
        fn append(self) -> Positional {
            self.0.with(self.1)
        }
    }

    impl Values {
        pub fn into_list<const N: usize>(self) -> [Value; N] {
            let mut values = self.0.into_iter();
            std::array::from_fn(|_| values.next().unwrap_or_default())
        }
    }

    impl Positional {
        #[doc(hidden)]
        pub fn into_list<const N: usize>(self) -> Self {
            self
        }
    }
}
