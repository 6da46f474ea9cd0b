//! The procedural macros of `sqlx-ferrolite`. sqlx's own know only its built-in drivers.

mod sqlite_data;

use proc_macro::TokenStream;
use quote::quote;
use sqlx_ferrolite_driver::Ferrolite;
use sqlx_macros_core::derives;
use sqlx_macros_core::query::{QueryDriver, QueryMacroInput, expand_input};
use syn::{Data, DeriveInput, Ident, parse_macro_input};

/// Checks a query against the database or the offline data, and expands to its typed form.
#[proc_macro]
pub fn expand_query(input: TokenStream) -> TokenStream {
    let input = parse_macro_input!(input as QueryMacroInput);
    let drivers = [
        QueryDriver::new::<Ferrolite>(),
        QueryDriver::new::<sqlite_data::SqliteData>(),
    ];
    let expanded = expand_input(input, &drivers);
    let report = |error: sqlx_macros_core::Error| match error.downcast::<syn::Error>() {
        Ok(located) => located.to_compile_error(),
        Err(other) => syn::Error::new(proc_macro2::Span::call_site(), other).to_compile_error(),
    };
    expanded.unwrap_or_else(report).into()
}

/// Derives `Type`, `Encode` and `Decode`.
#[proc_macro_derive(Type, attributes(sqlx))]
pub fn derive_type(input: TokenStream) -> TokenStream {
    let input = parse_macro_input!(input as DeriveInput);
    let name = &input.ident;
    let own = text_variants(&input).map(|variants| {
        let decode = decode_text(name, &variants);
        quote! {
            #decode
            #[automatically_derived]
            impl ::sqlx::Type<::sqlx::Ferrolite> for #name {
                fn type_info() -> ::sqlx::ferrolite::FerroliteTypeInfo {
                    <::std::primitive::str as ::sqlx::Type<::sqlx::Ferrolite>>::type_info()
                }
            }
        }
    });
    with_own(derives::expand_derive_type_encode_decode(&input), own)
}

/// Derives `Decode`.
#[proc_macro_derive(Decode, attributes(sqlx))]
pub fn derive_decode(input: TokenStream) -> TokenStream {
    let input = parse_macro_input!(input as DeriveInput);
    let own = text_variants(&input).map(|variants| decode_text(&input.ident, &variants));
    with_own(derives::expand_derive_decode(&input), own)
}

fn with_own(
    generic: syn::Result<proc_macro2::TokenStream>,
    own: Option<proc_macro2::TokenStream>,
) -> TokenStream {
    let both = generic.map(|generic| quote!(#generic #own));
    both.unwrap_or_else(|error| error.to_compile_error()).into()
}

/// The variants of an enum that is stored as text. sqlx derives everything else for all drivers.
fn text_variants(input: &DeriveInput) -> Option<Vec<&Ident>> {
    let is_integer = input.attrs.iter().any(|it| it.path().is_ident("repr"));
    match &input.data {
        Data::Enum(data) if !is_integer => Some(data.variants.iter().map(|it| &it.ident).collect()),
        _ => None,
    }
}

fn decode_text(name: &Ident, variants: &[&Ident]) -> proc_macro2::TokenStream {
    quote! {
        #[automatically_derived]
        impl<'r> ::sqlx::Decode<'r, ::sqlx::Ferrolite> for #name {
            fn decode(
                value: ::sqlx::ferrolite::FerroliteValueRef<'r>,
            ) -> ::std::result::Result<Self, ::sqlx::error::BoxDynError> {
                value.decode_variant([#(Self::#variants),*])
            }
        }
    }
}
