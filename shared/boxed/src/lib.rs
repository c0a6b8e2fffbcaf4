//! The attribute [`macro@boxed`], which compiles an async function once.
//!
//! rustc generates the machine code of an `async fn` in every crate that awaits the function, together with all async
//! functions below it. In a program with several layers of crates, the lowest functions are optimised dozens of times. A
//! function that returns a boxed future is compiled only in its own crate, for the price of one allocation per call.
//!
//! So a public async function has this attribute if other crates await it, unless it is generic or only forwards a call.
//!
//! On a trait and its implementations, the attribute makes the async methods callable through `dyn`. The crate `async-trait`
//! does the same, but gives each argument a lifetime with an outlives clause. Under such clauses, rustc cannot reuse its proofs
//! that the awaited futures are `Send`, which doubles the compile time of some crates.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{
    Attribute, Block, FnArg, ImplItem, Item, Lifetime, Pat, ReceiverKind, ReturnType, Signature,
    TraitItem, WherePredicate, parse_quote,
};

/// Makes an `async fn` return `Pin<Box<dyn Future + Send>>`. Callers and the body stay as they are.
///
/// On a trait or an `impl` block, it applies to every async method. A trait with default methods must require `Sync`.
#[proc_macro_attribute]
pub fn boxed(
    options: proc_macro::TokenStream,
    item: proc_macro::TokenStream,
) -> proc_macro::TokenStream {
    syn::parse_macro_input!(options as syn::parse::Nothing);
    syn::parse(item)
        .and_then(expand)
        .unwrap_or_else(syn::Error::into_compile_error)
        .into()
}

fn expand(mut item: Item) -> syn::Result<TokenStream> {
    let must_use: Attribute = parse_quote! {
        #[must_use = "a future does nothing unless it is awaited"]
    };
    match &mut item {
        Item::Fn(function) if function.sig.asyncness.is_some() => {
            box_function(&mut function.sig, Some(&mut function.block))?;
            function.attrs.push(must_use);
        }
        Item::Trait(definition) => {
            for member in &mut definition.items {
                if let TraitItem::Fn(method) = member
                    && method.sig.asyncness.is_some()
                {
                    box_function(&mut method.sig, method.default.as_mut())?;
                    method.attrs.push(must_use.clone());
                }
            }
        }
        Item::Impl(implementation) => {
            for member in &mut implementation.items {
                if let ImplItem::Fn(method) = member
                    && method.sig.asyncness.is_some()
                {
                    box_function(&mut method.sig, Some(&mut method.block))?;
                }
            }
        }
        other => {
            let message = "only an async function, a trait or an impl block can be boxed";
            return Err(syn::Error::new_spanned(other, message));
        }
    }
    Ok(quote!(#item))
}

fn box_function(signature: &mut Signature, body: Option<&mut Block>) -> syn::Result<()> {
    if let Some(parameter) = signature.generics.type_params().next() {
        let message = "a generic function is compiled by its callers, even if it is boxed";
        return Err(syn::Error::new_spanned(parameter, message));
    }

    let mut lifetime = FutureLifetime::default();
    for input in &mut signature.inputs {
        lifetime.visit_fn_arg_mut(input);
    }
    let generics = &mut signature.generics;
    generics.params.push(parse_quote!('future));
    generics
        .make_where_clause()
        .predicates
        .extend(lifetime.bounds);

    let output = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => quote!(#output),
    };
    signature.asyncness = None;
    signature.output = parse_quote! {
        -> ::std::pin::Pin<Box<dyn Future<Output = #output> + Send + 'future>>
    };

    if let Some(body) = body {
        let inputs = signature.inputs.iter_mut().enumerate();
        let captures = inputs.map(|(position, input)| capture(input, position));
        let statements = &body.stmts;
        let future = quote! {
            Box::pin(async move {
                // Tells the compiler the type of the result before the body converts errors into it.
                #[allow(unreachable_code, reason = "the result can be the never type")]
                if let Some(output) = None::<#output> {
                    return output;
                }
                #(#captures)*
                #(#statements)*
            })
        };
        body.stmts = vec![syn::Stmt::Expr(syn::Expr::Verbatim(future), None)];
    }
    Ok(())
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

/// Makes all arguments outlive the future, whose lifetime is `'future`. Elided lifetimes become that lifetime.
#[derive(Default)]
struct FutureLifetime {
    /// The clauses for named lifetimes, and for a `self` that is passed by value.
    bounds: Vec<WherePredicate>,
}

impl VisitMut for FutureLifetime {
    fn visit_receiver_mut(&mut self, receiver: &mut syn::Receiver) {
        if let ReceiverKind::Reference(_, lifetime, _) = &mut receiver.kind {
            self.visit_lifetime_mut(lifetime.get_or_insert_with(|| parse_quote!('_)));
        } else {
            self.bounds.push(parse_quote!(Self: 'future));
            visit_mut::visit_receiver_mut(self, receiver);
        }
    }

    // The type behind a reference is left alone. It outlives the reference anyway, and may be invariant.
    fn visit_type_reference_mut(&mut self, reference: &mut syn::TypeReference) {
        self.visit_lifetime_mut(reference.lifetime.get_or_insert_with(|| parse_quote!('_)));
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('future);
        } else if lifetime.ident != "static" {
            self.bounds.push(parse_quote!(#lifetime: 'future));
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
