//! The attribute [`macro@boxed`], which compiles an async function once.
//!
//! rustc generates the machine code of an `async fn` in every crate that awaits the function, together with all async
//! functions below it. In a program with several layers of crates, the lowest functions are optimised dozens of times. A
//! function that returns a boxed future is compiled only in its own crate, for the price of one allocation per call.
//!
//! So a public async function has this attribute if other crates await it, unless it is generic or only forwards a call.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{FnArg, ItemFn, Lifetime, Pat, ReceiverKind, ReturnType, parse_quote};

/// Makes an `async fn` return `Pin<Box<dyn Future + Send>>`. Callers and the body stay as they are.
#[proc_macro_attribute]
pub fn boxed(
    options: proc_macro::TokenStream,
    function: proc_macro::TokenStream,
) -> proc_macro::TokenStream {
    syn::parse_macro_input!(options as syn::parse::Nothing);
    syn::parse(function)
        .and_then(expand)
        .unwrap_or_else(syn::Error::into_compile_error)
        .into()
}

fn expand(mut function: ItemFn) -> syn::Result<TokenStream> {
    let signature = &mut function.sig;
    if signature.asyncness.take().is_none() {
        let message = "only an async function can be boxed";
        return Err(syn::Error::new_spanned(&signature.ident, message));
    }
    if let Some(parameter) = signature.generics.type_params().next() {
        let message = "a generic function is compiled by its callers, even if it is boxed";
        return Err(syn::Error::new_spanned(parameter, message));
    }

    let mut lifetimes = ArgumentLifetimes::default();
    let mut captures = Vec::new();
    for (position, input) in signature.inputs.iter_mut().enumerate() {
        captures.push(capture(input, position));
        lifetimes.visit_fn_arg_mut(input);
    }
    let generics = &mut signature.generics;
    for lifetime in &lifetimes.elided {
        generics.params.push(parse_quote!(#lifetime));
    }
    // The future borrows from all arguments, and a trait object has only one lifetime.
    generics.params.push(parse_quote!('future));
    let has_receiver = signature.receiver().is_some();
    let bounds = &mut signature.generics.make_where_clause().predicates;
    for lifetime in lifetimes.all {
        bounds.push(parse_quote!(#lifetime: 'future));
    }
    if has_receiver {
        bounds.push(parse_quote!(Self: 'future));
    }

    let output = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => quote!(#output),
    };
    signature.output = parse_quote! {
        -> ::std::pin::Pin<Box<dyn Future<Output = #output> + Send + 'future>>
    };
    let statements = std::mem::take(&mut function.block.stmts);
    function.block.stmts = parse_quote! {
        Box::pin(async move {
            // Tells the compiler the type of the result before the body converts errors into it.
            if let Some(output) = None::<#output> {
                return output;
            }
            #(#captures)*
            #(#statements)*
        })
    };
    function.attrs.push(parse_quote! {
        #[must_use = "a future does nothing unless it is awaited"]
    });
    Ok(quote!(#function))
}

/// Returns the statement that moves an argument into the future. Like an async function, the future then owns the whole
/// argument until it ends, even an unused guard.
fn capture(input: &mut FnArg, position: usize) -> TokenStream {
    match input {
        FnArg::Receiver(receiver) => {
            let name = receiver.self_token;
            quote!(let _ = &#name;)
        }
        FnArg::Typed(typed) => {
            if let Pat::Ident(pattern) = &*typed.pat {
                let name = &pattern.ident;
                return quote!(let _ = &#name;);
            }
            let name = format_ident!("argument{position}");
            let pattern = std::mem::replace(&mut *typed.pat, parse_quote!(#name));
            quote!(let _ = &#name; let #pattern = #name;)
        }
    }
}

/// Collects the lifetimes of the arguments, and gives a name to each elided lifetime.
#[derive(Default)]
struct ArgumentLifetimes {
    all: Vec<Lifetime>,
    elided: Vec<Lifetime>,
}

impl ArgumentLifetimes {
    fn next_name(&mut self) -> Lifetime {
        let name = format!("'argument{}", self.elided.len());
        let name = Lifetime::new(&name, Span::call_site());
        self.elided.push(name.clone());
        name
    }
}

impl VisitMut for ArgumentLifetimes {
    fn visit_receiver_mut(&mut self, receiver: &mut syn::Receiver) {
        if let ReceiverKind::Reference(_, lifetime @ None, _) = &mut receiver.kind {
            *lifetime = Some(self.next_name());
        }
        visit_mut::visit_receiver_mut(self, receiver);
    }

    fn visit_type_reference_mut(&mut self, reference: &mut syn::TypeReference) {
        if reference.lifetime.is_none() {
            reference.lifetime = Some(self.next_name());
        }
        visit_mut::visit_type_reference_mut(self, reference);
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = self.next_name();
        }
        if lifetime.ident != "static" && !self.all.contains(lifetime) {
            self.all.push(lifetime.clone());
        }
    }

    // The lifetimes in `Fn(&T)` and `fn(&T)` belong to each call of that function.
    fn visit_parenthesized_generic_arguments_mut(
        &mut self,
        _: &mut syn::ParenthesizedGenericArguments,
    ) {
    }

    fn visit_type_fn_ptr_mut(&mut self, _: &mut syn::TypeFnPtr) {}
}
