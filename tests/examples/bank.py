# bank.py
from petalith.actors import Actor, Actors, Rejected

class Account(Actor):               # one for each name: account/ann, account/bob, ...
    balance = 0                     # the attributes are its state, on three nodes

    def deposit(self, amount):
        self.balance += amount
        return self.balance

    def transfer(self, to, amount):
        if amount > self.balance:
            raise Rejected("not enough money")
        self.balance -= amount
        self.turn.send(Account, to).deposit(amount)     # stored together with the new balance
        return self.balance

if __name__ == "__main__":
    Actors("bank").serve(Account)
