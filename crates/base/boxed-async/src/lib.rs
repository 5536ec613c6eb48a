//! The attribute [`macro@boxed`], which compiles an `async fn` once.

use proc_macro::TokenStream;
use quote::ToTokens as _;
use syn::spanned::Spanned as _;
use syn::visit_mut::{self, VisitMut};
use syn::{
    FnArg, ItemFn, Lifetime, Pat, ReturnType, Stmt, Type, TypeReference, parse_macro_input, parse_quote,
};

/// Makes an `async fn` return a boxed `Send` future, at the cost of one allocation per call.
///
/// Rust compiles the body of an `async fn` in every crate that awaits it, at that crate's optimization level. A boxed future
/// is compiled only in the crate that defines it. A generic function gains nothing.
///
/// As with any `async fn`, the future owns all arguments until it ends:
///
/// ```
/// use std::sync::Arc;
/// use std::task::{Context, Poll, Waker};
///
/// #[boxed_async::boxed]
/// async fn length(text: &str, _guard: Arc<()>) -> usize {
///     text.len()
/// }
///
/// let guard = Arc::new(());
/// let mut future = length("four", guard.clone());
/// assert_eq!(Arc::strong_count(&guard), 2);
/// assert_eq!(future.as_mut().poll(&mut Context::from_waker(Waker::noop())), Poll::Ready(4));
/// assert_eq!(Arc::strong_count(&guard), 1);
/// ```
#[proc_macro_attribute]
pub fn boxed(_: TokenStream, item: TokenStream) -> TokenStream {
    let mut function = parse_macro_input!(item as ItemFn);
    match expand(&mut function) {
        Ok(()) => function.into_token_stream().into(),
        Err(error) => error.into_compile_error().into(),
    }
}

fn expand(function: &mut ItemFn) -> syn::Result<()> {
    let signature = &mut function.sig;
    if signature.asyncness.take().is_none() || !signature.generics.params.is_empty() {
        return Err(syn::Error::new(
            signature.span(),
            "#[boxed] needs an `async fn` without generic parameters",
        ));
    }
    let captures = signature
        .inputs
        .iter()
        .map(capture)
        .collect::<syn::Result<Vec<_>>>()?;
    for input in &mut signature.inputs {
        NameElidedLifetimes.visit_fn_arg_mut(input);
    }
    let mut output: Type = match &signature.output {
        ReturnType::Default => parse_quote!(()),
        ReturnType::Type(_, output) => (**output).clone(),
    };
    NameElidedLifetimes.visit_type_mut(&mut output);
    signature.generics.params.push(parse_quote!('future));
    signature.output = parse_quote!(-> ::std::pin::Pin<Box<dyn Future<Output = #output> + Send + 'future>>);
    let body = &function.block.stmts;
    function.block.stmts = parse_quote!(Box::pin(async move {
        #(#captures)*
        // An async block has no syntax for its output type, which `?` and coercions need.
        #[allow(unreachable_code)]
        if let Some(never) = None::<#output> {
            return never;
        }
        #(#body)*
    }));
    Ok(())
}

/// A statement that moves the whole argument into the future, even if the body uses only a part of it, or none.
fn capture(input: &FnArg) -> syn::Result<Stmt> {
    let name = match input {
        FnArg::Receiver(receiver) => receiver.self_token.into(),
        FnArg::Typed(argument) => match &*argument.pat {
            Pat::Ident(pattern) => pattern.ident.clone(),
            other => {
                return Err(syn::Error::new(
                    other.span(),
                    "#[boxed] needs a name for each argument",
                ));
            }
        },
    };
    Ok(parse_quote!(let _ = &#name;))
}

/// Gives every borrow the lifetime of the future.
struct NameElidedLifetimes;

impl VisitMut for NameElidedLifetimes {
    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('future);
        }
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(|| parse_quote!('future));
        visit_mut::visit_type_reference_mut(self, reference);
    }

    fn visit_receiver_mut(&mut self, receiver: &mut syn::Receiver) {
        if let syn::ReceiverKind::Reference(_, lifetime, _) = &mut receiver.kind {
            lifetime.get_or_insert_with(|| parse_quote!('future));
        }
        visit_mut::visit_receiver_mut(self, receiver);
    }
}
