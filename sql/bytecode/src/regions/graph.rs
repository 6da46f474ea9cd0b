//! The control flow of a program, in which a call leads both into its callee and past it.
//!
//! No edge leads back out of a region, a subroutine or a coroutine, so the paths of different callers never mix. A path that passes a
//! callee omits its instructions. They move only cursors of inner queries, which code outside cannot refer to.

use std::collections::{HashMap, HashSet, VecDeque};

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;

use super::Region;
use crate::instructions::numbered;
use crate::operands::jump_targets;
use crate::programs::{address, at, len};

/// What encloses a node.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Place {
    /// The innermost region.
    pub(super) region: Option<usize>,
    /// The register of the innermost coroutine.
    pub(super) coroutine: Option<usize>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Node {
    /// `None` if the node is unreachable.
    pub(super) place: Option<Place>,
    pub(super) predecessors: Vec<usize>,
    /// The only successor, apart from a callee.
    pub(super) next: Option<usize>,
    /// The region that has run when this node is left.
    pub(super) completes: Option<usize>,
}

/// The nodes are the addresses, followed by two for each region: its entry and its completion.
pub(super) struct Graph {
    pub(super) nodes: Vec<Node>,
}

/// The node at which a region is complete.
pub(super) fn completion(program: &PreparedProgram, region: usize) -> usize {
    len(program) + 2 * region + 1
}

impl Graph {
    /// Returns `None` if a jump crosses the boundary of a region.
    pub(super) fn of(program: &PreparedProgram, regions: &[Region]) -> Option<Self> {
        let starts: HashMap<_, _> = regions.iter().map(|it| it.code.start).zip(0..).collect();
        let (mut returns, mut inline) = (HashMap::new(), HashSet::new());
        for (address, instruction) in numbered(program).rev() {
            match *instruction {
                Insn::Return { return_reg, .. } => _ = returns.insert(return_reg, address),
                Insn::BeginSubrtn { dest, .. } => _ = inline.insert(dest),
                _ => {}
            }
        }
        let own: HashSet<_> = regions.iter().filter_map(|it| it.return_register).collect();
        let mut nodes = vec![Node::default(); len(program) + 2 * regions.len()];
        // Subroutines come last, because they may be called from another region than their own.
        let mut open = VecDeque::from([(0, Place::default(), false)]);
        while let Some((here, place, is_call)) = open.pop_back() {
            let node = nodes.get_mut(here)?;
            match node.place {
                Some(known) if is_call || known.region == place.region => continue,
                Some(_) => return None,
                None => node.place = Some(place),
            }
            let inside = |region| Place {
                region: Some(region),
                ..place
            };
            let (mut next, mut callee) = (vec![here + 1], None);
            match at(program, here) {
                None => {
                    let region = (here - len(program)) / 2;
                    let code = &regions.get(region)?.code;
                    match here == completion(program, region) {
                        true => (next, node.completes) = (vec![code.end], Some(region)),
                        false => callee = Some((code.start, inside(region), false)),
                    }
                }
                Some(&Insn::Gosub { target_pc, .. }) => {
                    let start = address(target_pc)?;
                    node.completes = starts.get(&start).copied();
                    callee = Some((start, node.completes.map_or(place, inside), true));
                }
                Some(Insn::BeginSubrtn { dest, .. }) if !own.contains(dest) => {
                    next.extend(returns.get(dest).map(|it| it + 1))
                }
                Some(Insn::Return {
                    return_reg,
                    can_fallthrough: true,
                }) if !inline.contains(return_reg) => {}
                Some(Insn::Return { .. } | Insn::EndCoroutine { .. } | Insn::Halt { .. }) => {
                    next.clear()
                }
                Some(&Insn::InitCoroutine {
                    yield_reg,
                    jump_on_definition,
                    start_offset,
                }) => {
                    next = vec![
                        address(jump_on_definition)
                            .filter(|it| *it > 0)
                            .unwrap_or(here + 1),
                    ];
                    callee = Some((
                        address(start_offset)?,
                        Place {
                            coroutine: Some(yield_reg),
                            ..place
                        },
                        true,
                    ));
                }
                Some(&Insn::Yield {
                    yield_reg,
                    end_offset,
                    ..
                }) if place.coroutine != Some(yield_reg) => {
                    next.extend(address(end_offset).filter(|it| *it > 0));
                }
                // A block that is skipped has run before.
                Some(Insn::Yield { .. } | Insn::Once { .. }) => {}
                Some(jump @ (Insn::Goto { .. } | Insn::Init { .. } | Insn::Jump { .. })) => {
                    next = jump_targets(jump).collect()
                }
                Some(other) => next.extend(jump_targets(other)),
            }
            let is_straight = next.len() == 1;
            let enclosing = place.region.and_then(|it| regions.get(it));
            next.retain(|to| {
                enclosing.is_none_or(|it| it.return_register.is_some() || it.code.end != *to)
            });
            for to in &mut next {
                *to = starts
                    .get(to)
                    .map_or(*to, |it| completion(program, *it) - 1);
            }
            node.next = next.first().copied().filter(|_| is_straight);
            for edge @ (to, _, is_call) in
                next.into_iter().map(|to| (to, place, false)).chain(callee)
            {
                nodes.get_mut(to)?.predecessors.push(here);
                match is_call {
                    true => open.push_front(edge),
                    false => open.push_back(edge),
                }
            }
        }
        Some(Self { nodes })
    }

    pub(super) fn predecessors(&self, node: usize) -> &[usize] {
        self.nodes.get(node).map_or(&[], |it| &it.predecessors)
    }

    pub(super) fn place(&self, node: usize) -> Option<Place> {
        self.nodes.get(node)?.place
    }
}
