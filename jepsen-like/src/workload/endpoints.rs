//! The members known to clients. The list follows membership changes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::dice::Dice;

/// A list of member numbers, which all clones share.
#[derive(Debug, Clone, Default)]
pub struct Endpoints {
    members: Arc<Mutex<Vec<usize>>>,
}

impl Endpoints {
    pub fn new(members: impl IntoIterator<Item = usize>) -> Self {
        Self { members: Arc::new(Mutex::new(members.into_iter().collect())) }
    }

    pub fn add(&self, member: usize) {
        let mut members = self.lock();
        if !members.contains(&member) {
            members.push(member);
        }
    }

    pub fn remove(&self, member: usize) {
        self.lock().retain(|known| *known != member);
    }

    pub fn count(&self) -> usize {
        self.lock().len()
    }

    /// The member at index `place` modulo the list length; 0 if the list is empty.
    pub fn at(&self, place: usize) -> usize {
        let members = self.lock();
        let place = place.checked_rem(members.len());
        place.map_or(0, |place| members[place])
    }

    pub fn pick(&self, dice: &mut Dice) -> usize {
        let place = dice.index(self.count());
        self.at(place)
    }

    /// The member after `member` in the list, wrapping around. Returns the first member if `member` was removed.
    pub fn after(&self, member: usize) -> usize {
        let place = self.lock().iter().position(|known| *known == member);
        self.at(place.map_or(0, |place| place + 1))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<usize>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::Endpoints;

    #[test]
    fn rotation_includes_added_members_and_skips_removed_ones() {
        let endpoints = Endpoints::new(1..=3);
        assert_eq!([1, 2, 3].map(|member| endpoints.after(member)), [2, 3, 1]);
        endpoints.add(4);
        endpoints.add(4);
        endpoints.remove(1);
        assert_eq!(endpoints.count(), 3);
        assert_eq!([2, 3, 4, 1].map(|member| endpoints.after(member)), [3, 4, 2, 2]);
        (2..=4).for_each(|member| endpoints.remove(member));
        assert_eq!(endpoints.after(4), 0, "nobody");
    }
}
